import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { auth, Guarded, READWRITE } from '../../../../test/support/state/auth.ts';
import { put } from '../../../../test/support/state/single.ts';
import { SUBJECT, subjectOf, subjectProblem } from '../../../shared/api/auth/subject.ts';
import { prefixRequest } from '../../../shared/api/key_prefix.ts';
import { compareBytes, textOf, utf8 } from '../../../shared/lib/bytes.ts';
import { rangesFor } from './subject_ranges.ts';

const endOf = (key: string) => textOf(prefixRequest(utf8(key)).rangeEnd);
const permission = (key: string, end = '') => ({
  permType: READWRITE,
  key: utf8(key),
  rangeEnd: utf8(end),
});

function room(key: string, end = '', featureLevel?: number) {
  const member = new Guarded();
  member.enableFeatures(featureLevel);
  member.enable({ guest: [['guest', READWRITE, key, end]] });
  const writes = (subject: string, keys: readonly string[]) =>
    keys.filter((each) => {
      return (
        member.refusal({ case: 'put', value: put(each) }, member.as('guest', subject)) === null
      );
    });
  return { member, writes };
}

describe('a permission that names the subject', () => {
  const keys = ['p/', 'p/a', 'p/a\0', 'p/a.', 'p/a/', 'p/a/b', 'p/a0', 'p/ab', `p/${SUBJECT}`];

  it.each([
    [`p/${SUBJECT}`, false, ['p/a']],
    [`p/${SUBJECT}`, true, ['p/a', 'p/a/', 'p/a/b']],
    [`p/${SUBJECT}/`, true, ['p/a/', 'p/a/b']],
    [`p/${SUBJECT}/b`, false, ['p/a/b']],
  ])('%s, as a prefix: %s', (key, isPrefix, own) => {
    const { writes } = room(key, isPrefix ? endOf(key) : '');
    expect(writes('a', keys)).toEqual(own);
    for (const other of ['', 'a/', 'a/b', '/', 'root']) expect(writes(other, keys)).toEqual([]);
  });

  it('never gives two subjects the same key', () => {
    const unit = fc.constantFrom('a', '/', '.', '0', '\0', 'ÿ', '\u{10ffff}', '$&', SUBJECT);
    const text = fc.string({ unit, maxLength: 4 });
    const property = fc.property(text, text, text, text, (before, after, one, other) => {
      const key = before + SUBJECT + after;
      const { rangeEnd } = prefixRequest(utf8(key));
      const prefix = { ...permission(key), rangeEnd };
      for (const a of rangesFor(one, prefix)) {
        for (const b of one === other ? [] : rangesFor(other, prefix)) {
          const isBefore = a.end !== null && compareBytes(a.end, b.start) <= 0;
          expect(isBefore || (b.end !== null && compareBytes(b.end, a.start) <= 0)).toBe(true);
        }
      }
    });
    fc.assert(property, { numRuns: 1_000 });
  });

  it.each([
    [`p/${SUBJECT}-x`, ''],
    [`p/${SUBJECT}${SUBJECT}`, ''],
    [`p/${SUBJECT}`, '\0'],
    [`p/${SUBJECT}`, 'q'],
    ['p/', `p/${SUBJECT}`],
  ])('allows nothing from %j to %j', (key, end) => {
    expect(subjectProblem(permission(key, end))).toContain(SUBJECT);
    expect(room(key, end).writes('a', [...keys, 'p/a-x', 'p/aa'])).toEqual([]);
  });

  it('is literal until all members know subjects', () => {
    expect(room(`p/${SUBJECT}`, '', 2).writes('a', keys)).toEqual([`p/${SUBJECT}`]);
  });

  it('ends when it is revoked', () => {
    const { member, writes } = room(`p/${SUBJECT}`);
    member.give(auth.allow('guest', READWRITE, `q/${SUBJECT}`));
    expect(writes('a', ['p/a', 'q/a'])).toEqual(['p/a', 'q/a']);
    member.give(auth.disallow('guest', `p/${SUBJECT}`));
    expect(writes('a', ['p/a', 'q/a'])).toEqual(['q/a']);
  });
});

it('a subject is the user in the history, but never passes for a user of the cluster', () => {
  const { member, writes } = room(`p/${SUBJECT}`);
  const authors = ['zoë', 'root'].map((subject) => {
    writes(subject, [`p/${subject}`]);
    return member.machine.revisionInfo(member.machine.revision)?.user;
  });
  expect(authors).toEqual(['zoë', 'guest:root']);
  expect(member.refusal(auth.addUser('x'), member.as('guest', 'root'))).toMatch(/denied/);
});

it('a claim that two users could share is no subject', () => {
  const claims = [7, null, '\ud800', 'é'.repeat(129), 'é'.repeat(128)];
  expect(claims.map(subjectOf)).toEqual(['', '', '', '', 'é'.repeat(128)]);
});
