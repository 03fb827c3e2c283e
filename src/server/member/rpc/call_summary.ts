/** The fields of requests and responses that say how much work a call was. None holds data. */
const FIELDS = [
  ...['limit', 'revision', 'sortTarget', 'sortOrder', 'keysOnly', 'countOnly', 'prevKv'],
  ...['compare', 'success', 'failure', 'count', 'kvs', 'deleted', 'requestBytes', 'responseBytes'],
];

/** Tells a slow call from the others of its method. Keys and values stay out of the log. */
export function summaryOf(fields: Readonly<Record<string, unknown>>): string {
  return FIELDS.flatMap((name) => {
    const value = fields[name];
    const shown = Array.isArray(value) ? value.length : value;
    return shown ? [`${name}=${shown}`] : [];
  }).join(' ');
}
