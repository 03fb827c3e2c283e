import { ArrowLeft, KeyRound, Trash2, User, X } from 'lucide-preact';
import { useState } from 'preact/hooks';
import { ROOT } from '../../browse/access.ts';
import type { Etcd } from '../../client/index.ts';
import { identity, isEditing, logIn } from '../connection.ts';
import { goTo, linkTo } from '../route.ts';
import { ActionDialog, textIn } from '../ui/action_dialog.tsx';
import { Text } from '../ui/text.tsx';
import type { Accounts } from './accounts.ts';
import { change, changeNow, named } from './actions.ts';
import { PermissionText } from './permission_text.tsx';
import { Question } from './question.tsx';

interface Props {
  readonly accounts: Accounts;
  readonly user: string;
}

/** A user with its roles, and what they allow. */
export function UserPane({ accounts, user }: Props) {
  const [dialog, setDialog] = useState<'password' | 'delete' | null>(null);
  const close = (): void => setDialog(null);
  const roles = accounts.rolesOf(user);
  const mayEdit = isEditing.value && accounts.isRoot;
  return (
    <>
      <header>
        <a class="button back" href={linkTo('access')} title="All users">
          <ArrowLeft size={16} aria-label="All users" />
        </a>
        <User size={18} aria-hidden />
        <h2>
          <Text text={user} />
        </h2>
        {mayEdit && (
          <button type="button" onClick={() => setDialog('password')}>
            <KeyRound size={14} aria-hidden /> Set password
          </button>
        )}
        {mayEdit && !isNeeded(accounts, user) && (
          <button type="button" title="Delete the user" onClick={() => setDialog('delete')}>
            <Trash2 size={14} aria-label="Delete the user" />
          </button>
        )}
      </header>
      <h3>Roles</h3>
      {roles?.length === 0 && (
        <p class="muted">No role: this user may not read or write any key.</p>
      )}
      <ul class="grants">
        {roles?.map((role) => (
          <li key={role}>
            <RoleOfUser accounts={accounts} user={user} role={role} />
          </li>
        ))}
      </ul>
      {mayEdit && roles !== null && <GrantRole accounts={accounts} user={user} owned={roles} />}
      <h3>Try a key</h3>
      <Question accounts={accounts} user={user} />
      {dialog === 'password' && <SetPassword user={user} close={close} />}
      {dialog === 'delete' && <DeleteUser user={user} close={close} />}
    </>
  );
}

/** With authentication, the cluster refuses to lose the user root or its role. */
function isNeeded({ isEnabled }: Accounts, user: string, role = ROOT): boolean {
  return isEnabled && user === ROOT && role === ROOT;
}

interface RoleProps extends Props {
  readonly role: string;
}

function RoleOfUser({ accounts, user, role }: RoleProps) {
  const permissions = accounts.permissionsOf(role);
  const request = { user, name: user, role };
  const revoke = (): Promise<void> =>
    changeNow(
      `${named(user)} no longer has the role ${named(role)}`,
      (etcd) => etcd.call('/v3/auth/user/revoke', request),
      (etcd) => etcd.call('/v3/auth/user/grant', request),
    );
  return (
    <>
      <a href={linkTo('access', { role })}>
        <Text text={role} />
      </a>
      <span class="muted">
        {permissions?.length === 0 && 'no permissions'}
        {permissions?.slice(0, 20).map((permission) => (
          <div>
            <PermissionText permission={permission} />
          </div>
        ))}
        {(permissions?.length ?? 0) > 20 && `and ${(permissions?.length ?? 0) - 20} more`}
      </span>
      {isEditing.value && accounts.isRoot && !isNeeded(accounts, user, role) && (
        <button type="button" class="quiet" title="Revoke the role" onClick={() => void revoke()}>
          <X size={14} aria-label={`Revoke the role ${named(role)}`} />
        </button>
      )}
    </>
  );
}

function GrantRole({ accounts, user, owned }: Props & { readonly owned: readonly string[] }) {
  const free = [...new Set([...accounts.roles, ROOT])].filter((role) => !owned.includes(role));
  if (free.length === 0) return null;
  const submit = (event: SubmitEvent): void => {
    event.preventDefault();
    const role = textIn(new FormData(event.currentTarget as HTMLFormElement), 'role');
    void changeNow(`${named(user)} has the role ${named(role)}`, (etcd) =>
      etcd.call('/v3/auth/user/grant', { user, role }),
    );
  };
  return (
    <form class="line" onSubmit={submit}>
      <select name="role" aria-label="Role">
        {free.map((role) => (
          <option value={role}>{named(role)}</option>
        ))}
      </select>
      <button type="submit">Grant this role</button>
    </form>
  );
}

interface DialogProps {
  readonly user: string;
  readonly close: () => void;
}

function SetPassword({ user, close }: DialogProps) {
  const set = async (etcd: Etcd, fields: FormData): Promise<string> => {
    const password = textIn(fields, 'password');
    await change(etcd, () => etcd.call('/v3/auth/user/changepw', { name: user, password }));
    // The new password has ended the login of this page.
    if (identity.value?.user === user) await logIn(user, password);
    return `${named(user)} has a new password`;
  };
  return (
    <ActionDialog title={`Password of ${named(user)}`} action="Set" run={set} close={close}>
      <label>
        New password
        <input name="password" type="password" autocomplete="new-password" required autofocus />
      </label>
      <p class="muted">Whoever is logged in with the old one must log in again.</p>
    </ActionDialog>
  );
}

function DeleteUser({ user, close }: DialogProps) {
  const remove = async (etcd: Etcd): Promise<string> => {
    await change(etcd, () => etcd.call('/v3/auth/user/delete', { name: user }));
    goTo('access');
    return `User ${named(user)} deleted`;
  };
  return (
    <ActionDialog title="Delete user" action="Delete" isDangerous run={remove} close={close}>
      <p>
        <strong>
          <Text text={user} />
        </strong>{' '}
        can no longer log in, and programs that use this name lose access at once. The keys that it
        wrote stay.
      </p>
    </ActionDialog>
  );
}
