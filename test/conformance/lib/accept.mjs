// Differences that are right although the recorded server answers otherwise,
// each with its reason. See "Accepted differences" in README.md.

import { readFileSync } from 'node:fs';

export function acceptor(files) {
  const rules = files.flatMap((file) => JSON.parse(readFileSync(file)).map(compile));
  const used = new Map();
  return {
    used,
    has(caseId, step, difference) {
      const rule = rules.find((candidate) => candidate.matches(caseId, step, difference));
      if (rule) used.set(rule.why, (used.get(rule.why) ?? 0) + 1);
      return rule !== undefined;
    },
    report: () => [...used].map(([why, times]) => `accepted ${times} x: ${why}`).join('\n'),
  };
}

function compile({ case: caseId = '', step = '', path = '', expected, got, why }) {
  if (!why) throw new Error('an accepted difference needs a "why"');
  const is = (wanted, value) =>
    wanted === undefined || JSON.stringify(wanted) === JSON.stringify(value ?? null);
  const patterns = [new RegExp(caseId), new RegExp(step), new RegExp(path)];
  return {
    why,
    matches: (id, label, difference) =>
      patterns[0].test(id) &&
      patterns[1].test(label) &&
      patterns[2].test(difference.path) &&
      is(expected, difference.expected) &&
      is(got, difference.got),
  };
}
