import { ArrowLeft, Shield, Trash2, X } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { ROOT } from '../../browse/access.ts';
import type { KeyRange } from '../../browse/keys.ts';
import type { Etcd, messages } from '../../client/index.ts';
import { isEditing } from '../connection.ts';
import { goTo, linkTo } from '../route.ts';
import { ActionDialog, textIn } from '../ui/action_dialog.tsx';
import { counted, Text } from '../ui/text.tsx';
import type { Accounts } from './accounts.ts';
import { change, changeNow, named } from './actions.ts';
import { PermissionText } from './permission_text.tsx';
import { RangeFields } from './range_fields.tsx';

interface Props {
  readonly accounts: Accounts;
  readonly role: string;
}

/** A role with its permissions, and who has it. */
export function RolePane({ accounts, role }: Props) {
  const [isDeleting, setDeleting] = useState(false);
  const permissions = accounts.permissionsOf(role);
  // What the role root allows cannot be changed.
  const mayEdit = isEditing.value && accounts.isRoot && role !== ROOT;
  return (
    <>
      <header>
        <a class="button back" href={linkTo('access', { show: 'roles' })} title="All roles">
          <ArrowLeft size={16} aria-label="All roles" />
        </a>
        <Shield size={18} aria-hidden />
        <h2>
          <Text text={role} />
        </h2>
        {mayEdit && (
          <button type="button" title="Delete the role" onClick={() => setDeleting(true)}>
            <Trash2 size={14} aria-label="Delete the role" />
          </button>
        )}
      </header>
      <h3>Permissions</h3>
      {permissions?.length === 0 && <p class="muted">None yet: this role allows nothing.</p>}
      <ul class="grants">
        {permissions?.map((permission) => (
          <li>
            <PermissionText permission={permission} />
            {mayEdit && <Revoke role={role} permission={permission} />}
          </li>
        ))}
      </ul>
      {mayEdit && <GrantPermission role={role} />}
      {accounts.isRoot && <AskHolders accounts={accounts} role={role} />}
      {isDeleting && (
        <DeleteRole accounts={accounts} role={role} close={() => setDeleting(false)} />
      )}
    </>
  );
}

/** etcd has no list of a role's users. More users are read only on request. */
const READ_AT_ONCE = 50;

function AskHolders({ accounts, role }: Props) {
  const { length } = accounts.users;
  const [isAsking, setAsking] = useState(length <= READ_AT_ONCE);
  return (
    <>
      <h3>Users with this role</h3>
      {isAsking ? (
        <Holders accounts={accounts} role={role} />
      ) : (
        <button type="button" class="start" onClick={() => setAsking(true)}>
          Look at all {counted(length, 'user')}
        </button>
      )}
    </>
  );
}

function Holders({ accounts, role }: Props) {
  const users = accounts.usersWith(role);
  if (users === null) return <p class="muted">Reading the users…</p>;
  if (users.length === 0) return <p class="muted">Nobody has it.</p>;
  return (
    <ul class="names">
      {users.map((user) => (
        <li>
          <a href={linkTo('access', { user })}>
            <Text text={user} />
          </a>
        </li>
      ))}
    </ul>
  );
}

interface RevokeProps {
  readonly role: string;
  readonly permission: messages.Permission;
}

function Revoke({ role, permission }: RevokeProps) {
  const { key, rangeEnd } = permission;
  const revoke = (): Promise<void> =>
    changeNow(
      `Permission revoked from the role ${named(role)}`,
      (etcd) => etcd.call('/v3/auth/role/revoke', { role, key, rangeEnd }),
      (etcd) => etcd.call('/v3/auth/role/grant', { name: role, perm: permission }),
    );
  return (
    <button type="button" class="quiet" title="Revoke" onClick={() => void revoke()}>
      <X size={14} aria-label="Revoke this permission" />
    </button>
  );
}

function GrantPermission({ role }: { readonly role: string }) {
  const [range, setRange] = useState<KeyRange | null>(null);
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    if (range === null) return;
    const fields = new FormData(event.currentTarget as HTMLFormElement);
    const permType = textIn(fields, 'access') as messages.PermissionType;
    void changeNow(`The role ${named(role)} has a new permission`, (etcd) =>
      etcd.call('/v3/auth/role/grant', { name: role, perm: { permType, ...range } }),
    );
  };
  return (
    <form class="line" onSubmit={submit}>
      <select name="access" aria-label="Access">
        <option value="READWRITE">read and write</option>
        <option value="READ">read</option>
        <option value="WRITE">write</option>
      </select>
      <RangeFields initial="prefix" changed={setRange} />
      <button type="submit" disabled={range === null}>
        Grant
      </button>
    </form>
  );
}

function DeleteRole({ accounts, role, close }: Props & { readonly close: () => void }) {
  const remove = async (etcd: Etcd): Promise<string> => {
    await change(etcd, () => etcd.call('/v3/auth/role/delete', { role }));
    goTo('access', { show: 'roles' });
    return `Role ${named(role)} deleted`;
  };
  return (
    <ActionDialog title="Delete role" action="Delete" isDangerous run={remove} close={close}>
      <p>
        Users who lose what the role{' '}
        <strong>
          <Text text={role} />
        </strong>{' '}
        allows:
      </p>
      <Holders accounts={accounts} role={role} />
    </ActionDialog>
  );
}
