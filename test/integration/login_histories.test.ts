import { describe, expect, it } from 'vitest';
import type { Choice, Flags } from '../../src/cli/logins/choose_target.ts';
import { isConfined } from '../../src/cli/logins/login.ts';
import {
  type Event,
  groupOf,
  histories,
  OUTSIDE,
  PLACES,
  replay,
  withHere,
} from '../owner_model/histories.ts';
import { textOf } from '../owner_model/machine.ts';

/**
 * The properties of the rule for a command's target, after all histories of up to three logins or
 * moves. They cover unrelated projects, namesakes, a clone and a monorepo, with and without git.
 * The three rules of `--here` are checked after all histories of two steps, and nightly after every
 * 13th of three. login_folders.test.ts has moved files, copies and shallow clones with real git.
 *
 * The rule does not know whether a command reads or writes. owner_commands.test.ts shows that both
 * follow it.
 */

/** Whether it holds for a command in the place, which has made this choice. */
type Property = (
  choice: Choice,
  place: string,
  history: readonly Event[],
  /** The same command, after another history or with other flags. */
  again: (history: readonly Event[], flags?: Flags) => Choice,
) => boolean;

const isCommon = ({ place }: Event) => OUTSIDE.includes(place);
const isRelated = (event: Event, place: string) => groupOf(event.place) === groupOf(place);
const lastIn = (history: readonly Event[], place: string) =>
  history.findLast((it) => it.url && it.place === place);

const PROPERTIES: Readonly<Record<string, Property>> = {
  'a login in an unrelated project never redirects a command': (choice, place, history, again) => {
    if (choice.kind === 'refusal') return true;
    const without = again(history.filter((it) => !it.url || isCommon(it) || isRelated(it, place)));
    if (textOf(without) === textOf(choice)) return true;
    const urls = new Set(PLACES.flatMap((each) => lastIn(history, each)?.url ?? []));
    return OUTSIDE.includes(place) && urls.size === 1;
  },
  'the flags of each choice of a refusal work': (choice, _, history, again) =>
    choice.kind !== 'refusal' ||
    (choice.choices.length > 0 &&
      choice.choices.every(
        ({ name, profile: { endpoints } }) =>
          textOf(again(history, { profile: name, endpoints })) === `${endpoints}`,
      )),
  "a project's own login counts, unless a later one in its monorepo competes": (
    choice,
    place,
    history,
  ) => {
    const own = lastIn(history, place);
    if (!own || isCommon(own) || textOf(choice) === own.url) return true;
    const later = history.slice(history.indexOf(own)).filter(({ url }) => url && url !== own.url);
    const hasRival = place.startsWith('/repo') && later.some((it) => isRelated(it, place));
    return hasRival && choice.kind === 'refusal';
  },
  'the order of logins never chooses for a folder that borrows': (
    choice,
    place,
    history,
    again,
  ) => {
    const scopes = history.map((it) => (isCommon(it) ? 'common' : it.place));
    if (scopes.includes(place) || new Set(scopes).size < scopes.length) return true;
    if (history.some(({ url }) => !url)) return true;
    return textOf(again(history.toReversed())) === textOf(choice);
  },
};

describe.each([true, false])('after up to three logins or moves, with git: %s', (hasGit) => {
  const all = [...histories(3)];
  const replays = new Map<string, ReturnType<typeof replay>>();
  const choose = (history: readonly Event[], place: string, flags: Flags) => {
    const key = history.map((it) => it.place + it.url).join();
    const known = replays.get(key) ?? replay(history, hasGit);
    replays.set(key, known);
    return known.machine.choose(known.pathOf(place), flags);
  };

  it.each<Flags>([{}, { profile: 'prod' }])('a command with %j has each property', (flags) => {
    const faults = new Map<string, unknown>();
    for (const history of all) {
      for (const place of PLACES) {
        const again = (other: readonly Event[], given = flags) => choose(other, place, given);
        const choice = again(history);
        for (const [name, holds] of Object.entries(PROPERTIES)) {
          if (!holds(choice, place, history, again)) faults.set(name, { history, place, choice });
        }
      }
    }
    expect(faults).toEqual(new Map());
  });

  it("no folder takes a project's login past its dev", () => {
    const lenders = ['/acme/api', '/repo/apps/store'];
    const faults = all.filter((history) => {
      const { machine, pathOf } = replay(history, hasGit);
      for (const each of lenders) machine.do(`dev ${pathOf(each)} local`);
      const others = history.filter(({ place }) => !lenders.includes(place));
      return PLACES.map((place) => machine.choose(pathOf(place))).some(
        (it) => it.kind === 'login' && !others.some(({ url }) => url === textOf(it)),
      );
    });
    expect(faults.slice(0, 1)).toEqual([]);
  });
});

/** The login with `--here` that counts in the place, by the history alone. */
function confinedAt(history: readonly Event[], place: string, hasGit: boolean): Event | undefined {
  const own = lastIn(history, place);
  const outer = { '/repo/apps/web': '/repo', '/me/site': hasGit ? '' : '/me' }[place] ?? '';
  const login = own ?? lastIn(history, outer);
  if (!login?.isHere) return undefined;
  const later = history.slice(history.indexOf(login));
  return later.some((it) => !it.url && place.startsWith(it.place)) ? undefined : login;
}

function* brokenRules(history: readonly Event[], hasGit: boolean): Generator<string> {
  const { machine, pathOf } = replay(history, hasGit);
  const [last, earlier] = [history.at(-1), history.slice(0, -1)];
  // A login that replaces another cluster's also ends the doubt that that one has caused.
  const isAdded = last?.isHere && (lastIn(earlier, last.place) ?? last).url === last.url;
  const before = isAdded && replay(earlier, hasGit).machine;
  for (const place of PLACES) {
    const [own, path] = [confinedAt(history, place, hasGit), pathOf(place)];
    for (const flags of [{}, { profile: 'prod' }]) {
      const choice = machine.choose(path, flags);
      const used = choice.kind === 'login' ? [choice.login, ...choice.spares] : [];
      if (own && textOf(choice) !== own.url) yield `it does not count in ${place}`;
      if (own && `${used.map(isConfined)}` !== 'true') yield `another login steps in in ${place}`;
      if (!own && used.some(isConfined)) yield `it is lent to ${place}`;
      if (choice.kind === 'refusal') {
        for (const {
          name: profile,
          profile: { endpoints },
        } of choice.choices) {
          const reached = textOf(machine.choose(path, { profile, endpoints }));
          if (reached !== `${endpoints}`) yield `the printed flags fail in ${place}`;
        }
      } else if (!own && before && textOf(before.choose(path, flags)) !== textOf(choice)) {
        yield `it leads to another choice in ${place}`;
      }
    }
  }
  const devs = ['/me/shop', '/repo/apps/store'];
  for (const each of devs) machine.do(`dev ${pathOf(each)} local`);
  for (const place of PLACES) {
    const own = confinedAt(history, place, hasGit);
    const reaches = (flags: Flags) => textOf(machine.choose(pathOf(place), flags)) === own?.url;
    if (own && reaches({}) === devs.some((it) => it.startsWith(own.place))) yield `dev in ${place}`;
    if (own && !reaches({ isRemote: true })) yield `--remote fails in ${place}`;
  }
}

describe.each([true, false])('the rules of --here hold, with git: %s', (hasGit) => {
  const check = (length: number, step = 1) => {
    const faults = new Map<string, string>();
    const all = [...histories(length)].flatMap(withHere);
    for (const history of all.filter((_, at) => at % step === 0)) {
      for (const rule of brokenRules(history, hasGit)) faults.set(rule, JSON.stringify(history));
    }
    expect(faults).toEqual(new Map());
  };
  it('after two logins or moves', () => check(2));
  // All of them take minutes.
  const step = Number(process.env['HISTORY_STEP'] ?? 13);
  it('after three', { tags: ['nightly'], timeout: 600_000 }, () => check(3, step));
});
