// Structural comparison of two normalised answers. Key order does not matter,
// an absent field differs from every value, and numbers of the fields named in
// `approx` may be that far apart.

export function differences(expected, got, approx = {}, path = '', field = '') {
  if (isObject(expected) && isObject(got)) {
    return [...new Set([...Object.keys(expected), ...Object.keys(got)])].flatMap((key) =>
      differences(expected[key], got[key], approx, path ? `${path}.${key}` : key, key),
    );
  }
  if (Array.isArray(expected) && Array.isArray(got)) {
    const length = Math.max(expected.length, got.length);
    return Array.from({ length }, (_, i) => i).flatMap((i) =>
      differences(expected[i], got[i], approx, `${path}[${i}]`, field),
    );
  }
  if (expected === got) return [];
  if (
    field in approx &&
    typeof expected === typeof got &&
    Math.abs(expected - got) <= approx[field]
  )
    return [];
  return [{ path: path || 'answer', expected, got }];
}

export function describe({ path, expected, got }) {
  return `${path}: expected ${show(expected)}, got ${show(got)}`;
}

export function show(value, limit = 200) {
  const text = value === undefined ? 'nothing' : JSON.stringify(value);
  return text.length > limit ? `${text.slice(0, limit)}…` : text;
}

function isObject(value) {
  return value !== null && typeof value === 'object' && !Array.isArray(value);
}
