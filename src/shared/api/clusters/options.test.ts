import { describe, expect, test } from 'vitest';
import { limits } from '../../config.ts';
import { Code, EtcdError } from '../errors/error.ts';
import { changeLimits, mergeOptions, parseClusterOptions, parseLimits } from './options.ts';

const planOf = (own: unknown, template: unknown = {}) =>
  mergeOptions(
    parseClusterOptions(JSON.stringify(template)),
    parseClusterOptions(JSON.stringify(own)),
  );

function refusalOf(run: () => unknown): string {
  try {
    run();
  } catch (error) {
    expect(error).toBeInstanceOf(EtcdError);
    expect((error as EtcdError).code).toBe(Code.invalidArgument);
    return (error as EtcdError).message;
  }
  throw new Error('nothing was refused');
}

describe('a plan', () => {
  test('without options has one member and no limits', () => {
    const nothing = {
      members: [{ name: 'm1', location: null }],
      jurisdiction: null,
      limits: {},
      auth: null,
    };
    expect(planOf({})).toEqual(nothing);
    expect(mergeOptions(parseClusterOptions(' '), parseClusterOptions(''))).toEqual(nothing);
    expect(planOf({ roles: {}, users: {} })).toEqual(nothing);
  });

  test('has the members, places and limits that were asked for', () => {
    expect(planOf({ members: 3 }).members.map(({ name }) => name)).toEqual(['m1', 'm2', 'm3']);
    const asked = {
      locations: ['weur', 'enam', 'wnam'],
      jurisdiction: 'eu',
      limits: { bytes: 10_000_000, requests_per_second: 100, watchers: 1000 },
    };
    expect(planOf(asked)).toEqual({
      members: [
        { name: 'm1', location: 'weur' },
        { name: 'm2', location: 'enam' },
        { name: 'm3', location: 'wnam' },
      ],
      jurisdiction: 'eu',
      limits: { bytes: 10_000_000, requestsPerSecond: 100, watchers: 1000 },
      auth: null,
    });
  });

  test('replaces fields of the template, and limits one by one', () => {
    const template = {
      locations: ['weur', 'enam', 'wnam'],
      jurisdiction: 'eu',
      limits: { bytes: 5, watchers: 6, requests_per_second: 7 },
      roles: { writer: [] },
    };
    const own = {
      members: 1,
      jurisdiction: null,
      limits: { watchers: 8, requests_per_second: null },
      users: { ann: { roles: ['writer'] } },
    };
    const plan = planOf(own, template);
    expect(plan.members).toEqual([{ name: 'm1', location: null }]);
    expect(plan.jurisdiction).toBeNull();
    expect(plan.limits).toEqual({ bytes: 5, watchers: 8 });
    expect(plan.auth?.users.map(({ name }) => name)).toEqual(['ann', 'root', 'writer']);
  });
});

describe('roles and users', () => {
  test('bring root, and a user for each role', () => {
    const permissions = [
      { permType: 'READWRITE', key_utf8: '', prefix: true },
      { permType: 'WRITE', key_utf8: 'config/', prefix: true },
      { key: 'YQ==', range_end: 'Yg==' },
    ];
    const users = { ann: { password: 'secret', roles: ['writer'] }, root: { password: 'r' } };
    expect(planOf({ roles: { writer: permissions }, users }).auth).toEqual({
      roles: [
        {
          name: 'writer',
          permissions: [
            { type: 'READWRITE', key: 'AA==', rangeEnd: 'AA==' },
            { type: 'WRITE', key: 'Y29uZmlnLw==', rangeEnd: 'Y29uZmlnMA==' },
            { type: 'READ', key: 'YQ==', rangeEnd: 'Yg==' },
          ],
        },
      ],
      users: [
        { name: 'ann', password: 'secret', roles: ['writer'] },
        { name: 'root', password: 'r', roles: ['root'] },
        { name: 'writer', password: null, roles: ['writer'] },
      ],
    });
  });

  test('a user that is defined keeps its own roles', () => {
    const roles = { reader: [], writer: [] };
    const users = { reader: { roles: [] }, writer: { password: 'w' }, root: { roles: ['writer'] } };
    expect(planOf({ roles, users }).auth?.users).toEqual([
      { name: 'reader', password: null, roles: [] },
      { name: 'writer', password: 'w', roles: ['writer'] },
      { name: 'root', password: null, roles: ['root', 'writer'] },
    ]);
  });
});

describe('refuses', () => {
  const long = 'x'.repeat(limits.authNameBytesMax + 1);
  const longKey = 'x'.repeat(limits.authPermissionKeyBytesMax + 1);
  const manyUsers = Array.from({ length: 33 }, (_, i) => [`u${i}`, { password: 'p' }]);
  const perm = (permission: unknown) => ({ roles: { w: [permission] } });

  test.each<[unknown, RegExp]>([
    [[], /^the JSON value must be an object, but is of the type array$/],
    [{ member: 3 }, /^"member" is no field here; there are members, locations, jurisdiction, /],
    [{ members: 2 }, /^"members" must be 1, 3, 5 or 7, not 2$/],
    [{ members: '3' }, /^"members" must be 1, 3, 5 or 7, not "3"$/],
    [{ members: 3, locations: ['weur'] }, /^"members" and "locations" are both given/],
    [{ locations: ['weur', 'enam'] }, /^"locations" has 2 elements: .* 1, 3, 5 or 7 members$/],
    [{ locations: ['moon'] }, /^"locations\[0\]" must be one of wnam, .*, not "moon"$/],
    [{ jurisdiction: 'moon' }, /^"jurisdiction" must be one of eu, us, .* not "moon"$/],
    [{ limits: { byte: 1 } }, /^"limits.byte" is no field here; there are bytes, requests_/],
    [{ limits: { bytes: 0 } }, /^"limits.bytes" must be a whole number from 1 to 9000000000, /],
    [{ limits: { bytes: 1e10 } }, /^"limits.bytes" must be .* not 10000000000$/],
    [{ limits: { watchers: 1.5 } }, /^"limits.watchers" must be .* from 1 to 32768, .* not 1.5$/],
    [{ limits: { watchers: '5' } }, /^"limits.watchers" must be .* not "5"$/],
    [{ limits: null }, /^"limits" must be an object, but is null$/],
    [{ roles: { root: [] } }, /^"roles.root" always exists/],
    [{ roles: { '': [] } }, /^"roles." has an empty name$/],
    [{ roles: { [long]: [] } }, /has a name of more than 256 bytes$/],
    [{ roles: { '\ud800': [] } }, /has a name that is not UTF-8$/],
    [{ roles: { w: {} } }, /^"roles.w" must be a list, but is of the type object$/],
    [perm({ key_utf8: 'a', type: 'READ' }), /^"roles.w\[0\].type" is no field here; .* permType, /],
    [perm({ permType: 'ALL', key_utf8: 'a' }), /^"roles.w\[0\]" is not a permission: .*"ALL"/],
    [perm({ permType: 7, key_utf8: 'a' }), /^"roles.w\[0\]" has a permType other than READ, /],
    [perm({ permType: 'READ' }), /^"roles.w\[0\]" has no key; /],
    [perm({ key: 'a/b' }), /^"roles.w\[0\]" is not a permission: illegal base64 .*key_utf8/],
    [perm({ key_utf8: longKey }), /^"roles.w\[0\]" has a key of more than 512 bytes$/],
    [perm({ key_utf8: 'b', range_end_utf8: 'a' }), /has a range_end that is not after its key$/],
    [perm({ key_utf8: 'b', range_end_utf8: 'b' }), /has a range_end that is not after its key$/],
    [{ users: { ann: { pass: 'x' } } }, /^"users.ann.pass" is no field here; there are password, /],
    [{ users: { ann: { password: '' } } }, /^"users.ann.password" is empty: leave it out/],
    [{ users: { ann: { password: 'x'.repeat(1025) } } }, /password" has more than 1024 bytes$/],
    [{ users: { ann: { roles: ['w'] } } }, /^"users.ann.roles" has "w", .*; there are root$/],
    [{ users: { ann: { roles: [1] } } }, /^"users.ann.roles\[0\]" must be the name of a role/],
    [{ users: { ann: { roles: ['root', 'root'] } } }, /roles\[1\]" repeats the role "root"$/],
    [{ users: Object.fromEntries(manyUsers) }, /at most 32 users with a password, not 33$/],
  ])('%j', (options, message) => {
    expect(refusalOf(() => planOf(options))).toMatch(message);
  });

  test('text that is not one JSON value with unique names', () => {
    const textOf = (text: string) => refusalOf(() => parseClusterOptions(text));
    expect(textOf('{"members":3')).toBe('unexpected end of the JSON');
    expect(textOf('{"members":3}{}')).toBe('there is more text after the JSON value');
    expect(textOf('{ "members" : 3 , "members":1}')).toBe('"members" is given twice');
    expect(textOf('{"users":{"a":{},"\\u0061":{}}}')).toBe('"users.a" is given twice');
    expect(textOf(`{"users":{"${'x'.repeat(70_000)}":{}}}`)).toMatch(/at most 65536 bytes/);
  });

  test('without showing what may be a password', () => {
    for (const users of [{ ann: 'hunter2' }, 'hunter2', ['hunter2'], { ann: { password: [42] } }]) {
      expect(refusalOf(() => planOf({ users }))).not.toMatch(/hunter2|42/);
    }
  });
});

describe('changes of limits', () => {
  test('set, keep and remove them', () => {
    const changes = parseLimits('{"limits":{"bytes":null,"watchers":9}}');
    expect(changeLimits({ bytes: 1, requestsPerSecond: 2 }, changes)).toEqual({
      requestsPerSecond: 2,
      watchers: 9,
    });
  });

  test('are refused by field', () => {
    expect(refusalOf(() => parseLimits('{}'))).toMatch(/^the JSON value has no "limits"/);
    expect(refusalOf(() => parseLimits('{"members":3}'))).toBe(
      '"members" is no field here; there are limits',
    );
  });
});
