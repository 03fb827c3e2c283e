// Puts the messages of a /v3/watch stream into a form that does not depend on
// how the server grouped events into messages: one list per watch, of control
// messages (created, canceled, progress) and single events in order. What
// surrounded the events is kept once per watch, without its revision, which
// depends on the grouping.

export function flattenWatch(messages) {
  const watches = {};
  for (const message of messages) {
    const result = message?.result;
    if (!result) {
      (watches.other ??= []).push(message);
      continue;
    }
    const watch = (watches[`watch ${result.watch_id ?? 0}`] ??= { items: [], around: [] });
    if (!result.events) {
      watch.items.push(message);
      continue;
    }
    watch.items.push(...result.events.map((event) => ({ event })));
    const { events, fragment, ...rest } = result;
    if (rest.header?.revision) rest.header = { ...rest.header, revision: '<any>' };
    const around = { ...message, result: rest };
    if (!watch.around.some((seen) => JSON.stringify(seen) === JSON.stringify(around)))
      watch.around.push(around);
  }
  return watches;
}
