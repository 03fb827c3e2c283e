import fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { permissionsOf } from '../server/state/auth/permissions.ts';
import { keyRangeOf } from '../server/state/mvcc/key_range.ts';
import { Permission_Type } from '../shared/api/gen/auth_pb.ts';
import type { PermissionType } from '../shared/api/gen/messages.ts';
import { utf8 } from '../shared/lib/bytes.ts';
import { type Access, decide, type Grant, scopeOf, singleKey } from './access.ts';
import { keysWith } from './keys.ts';

const grant = (role: string, permType: PermissionType, key: string, rangeEnd = ''): Grant => ({
  role,
  permission: { permType, key: utf8(key), rangeEnd: utf8(rangeEnd) },
});
const below = (role: string, permType: PermissionType, prefix: string): Grant => ({
  role,
  permission: { permType, ...keysWith(utf8(prefix)) },
});

describe('a decision', () => {
  it('names the role that allows a key', () => {
    const app = below('app', 'READWRITE', 'config/');
    const grants = [below('reader', 'READ', ''), app, grant('other', 'WRITE', 'config')];
    expect(decide(grants, 'write', singleKey(utf8('config/color')))).toEqual({
      isAllowed: true,
      grants: [app],
    });
    expect(decide(grants, 'write', singleKey(utf8('color')))).toEqual({
      isAllowed: false,
      grants: [],
    });
  });

  it('names all roles that allow a prefix together', () => {
    const grants = [grant('low', 'WRITE', 'a', 'b'), grant('high', 'READWRITE', 'b', 'c')];
    const range = { key: utf8('a'), rangeEnd: utf8('c') };
    expect(decide(grants, 'write', range)).toEqual({ isAllowed: true, grants });
    expect(decide(grants, 'read', range)).toEqual({ isAllowed: false, grants: [grants[1]] });
  });

  it('is that of the members', () => {
    const key = fc.stringMatching(/^[ab]{0,3}$/);
    const end = fc.oneof(key, fc.constantFrom('\0', 'c', 'b\0'));
    const kind = fc.constantFrom<PermissionType>('READ', 'WRITE', 'READWRITE');
    const granted = fc.tuple(fc.constantFrom('one', 'two'), kind, key, end);
    const access = fc.constantFrom<Access>('read', 'write');
    let allowed = 0;
    fc.assert(
      fc.property(
        fc.array(granted, { maxLength: 6 }),
        access,
        key,
        end,
        (all, access, from, to) => {
          const grants = all.map((each) => grant(...each));
          const { isAllowed } = decide(grants, access, { key: utf8(from), rangeEnd: utf8(to) });
          expect(isAllowed).toBe(memberDecides(grants, access, from, to));
          if (isAllowed) allowed++;
        },
      ),
      { numRuns: 2_000 },
    );
    expect(allowed).toBeGreaterThan(100);
  });
});

function memberDecides(grants: Grant[], access: Access, key: string, rangeEnd: string): boolean {
  const rows = { name: 'ann', passwordHash: '', noPassword: true, passwordRevision: 1 };
  const permissions = permissionsOf({ ...rows, roles: ['one', 'two'] }, (name) => {
    const own = grants.filter(({ role }) => role === name).map(({ permission }) => permission);
    const stored = own.map((each) => ({ ...each, permType: Permission_Type[each.permType] }));
    return { name, permissions: stored };
  });
  return permissions[access].covers(keyRangeOf(utf8(key), utf8(rangeEnd)));
}

it('names ranges as a reader would', () => {
  const kinds = [
    [singleKey(utf8('a')), 'key'],
    [keysWith(utf8('a/')), 'prefix'],
    [keysWith(utf8('')), 'all'],
    [{ key: utf8(''), rangeEnd: utf8('\0') }, 'all'],
    [{ key: utf8('b'), rangeEnd: utf8('\0') }, 'from'],
    [{ key: utf8('a'), rangeEnd: utf8('c') }, 'range'],
  ] as const;
  expect(kinds.map(([range]) => scopeOf(range).kind)).toEqual(kinds.map(([, kind]) => kind));
});
