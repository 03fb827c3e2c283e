// Templates in the strings of a request, as {{p}}, {{rev+1}} or {{k:foo}}; README.md
// lists them. The innermost braces are filled in first, so they nest: {{b64:{{p}}x}}.
// An object { "$repeat": 3, "$item": … } becomes a list of three, with {{i}} counting.

const INNERMOST = /\{\{([^{}]*)\}\}/;

export function fill(value, variables) {
  if (typeof value === 'string') {
    let match;
    while ((match = INNERMOST.exec(value))) {
      value =
        value.slice(0, match.index) +
        expand(match[1], variables) +
        value.slice(match.index + match[0].length);
    }
    return value;
  }
  if (Array.isArray(value)) return value.map((item) => fill(item, variables));
  if (value && typeof value === 'object') {
    if ('$repeat' in value) {
      return Array.from({ length: value.$repeat }, (_, i) =>
        fill(value.$item, { ...variables, i }),
      );
    }
    return Object.fromEntries(
      Object.entries(value).map(([key, item]) => [fill(key, variables), fill(item, variables)]),
    );
  }
  return value;
}

// Text with \xNN escapes to bytes; everything else is UTF-8.
export function bytes(text) {
  const parts = text.split(/(\\x[0-9a-f]{2})/i);
  return Buffer.concat(
    parts.map((part, i) =>
      i % 2 ? Buffer.from([parseInt(part.slice(2), 16)]) : Buffer.from(part),
    ),
  );
}

function expand(expression, variables) {
  const [, operator, argument] = /^(\w+):(.*)$/s.exec(expression) ?? [];
  switch (operator) {
    case 'b64':
      return bytes(argument).toString('base64');
    case 'k':
      return bytes(variables.p + argument).toString('base64');
    case 'kend':
      return rangeEnd(bytes(variables.p + argument)).toString('base64');
    case 'repeat': {
      const colon = argument.indexOf(':');
      return argument.slice(colon + 1).repeat(Number(argument.slice(0, colon)));
    }
  }
  const [, name, delta] = /^(\w+)([+-]\d+)?$/.exec(expression) ?? [];
  if (name === undefined) throw new Error(`bad template {{${expression}}}`);
  if (variables[name] === undefined) throw new Error(`no value for {{${name}}}`);
  return delta ? String(BigInt(variables[name]) + BigInt(delta)) : String(variables[name]);
}

// The smallest key after every key that starts with prefix: trailing 0xff bytes
// cannot be counted up, so they go.
function rangeEnd(prefix) {
  const end = Buffer.from(prefix);
  for (let i = end.length - 1; i >= 0; i--) {
    if (end[i] < 0xff) {
      end[i]++;
      return end.subarray(0, i + 1);
    }
  }
  return Buffer.from([0]);
}
