import { useState } from 'preact/hooks';
import { ROOT } from '../../browse/access.ts';
import type { Etcd } from '../../client/index.ts';
import { forgetLogin, identity, logIn } from '../connection.ts';
import { ActionDialog, textIn } from '../ui/action_dialog.tsx';
import type { Accounts } from './accounts.ts';
import { change } from './actions.ts';

interface Props {
  readonly accounts: Accounts;
}

/** Switches authentication on or off, after saying what that does to clients. */
export function AuthSwitch({ accounts }: Props) {
  const [isAsking, setAsking] = useState(false);
  const close = (): void => setAsking(false);
  const { isEnabled } = accounts;
  return (
    <>
      <button
        type="button"
        class={isEnabled ? 'danger' : 'primary'}
        onClick={() => setAsking(true)}
      >
        {isEnabled ? 'Disable authentication' : 'Enable authentication'}
      </button>
      {isAsking && isEnabled && <Disable close={close} />}
      {isAsking && !isEnabled && <Enable accounts={accounts} close={close} />}
    </>
  );
}

function Enable({ accounts, close }: Props & { readonly close: () => void }) {
  const hasRoot = accounts.users.includes(ROOT);
  const enable = async (etcd: Etcd, fields: FormData): Promise<string> => {
    const password = textIn(fields, 'password');
    await change(etcd, async () => {
      if (!hasRoot) await etcd.call('/v3/auth/user/add', { name: ROOT, password });
      else if (password !== '') await etcd.call('/v3/auth/user/changepw', { name: ROOT, password });
      // Some releases of etcd want the role to exist.
      if (!accounts.roles.includes(ROOT)) await etcd.call('/v3/auth/role/add', { name: ROOT });
      await etcd.call('/v3/auth/user/grant', { user: ROOT, role: ROOT });
      await etcd.call('/v3/auth/enable', {});
    });
    if (password !== '') await logIn(ROOT, password);
    return 'Authentication is on';
  };
  return (
    <ActionDialog title="Enable authentication" action="Enable" run={enable} close={close}>
      <p>
        Every request needs a login from then on. <strong>Clients without one fail at once</strong>:
        give them a user and a password first. Users may do only what their roles allow.
      </p>
      <p>
        It needs the user root with the role root, who may do everything.{' '}
        {hasRoot
          ? 'The user exists. Without its password, you lock yourself out.'
          : 'This adds it.'}
      </p>
      <label>
        {hasRoot ? 'New password of root (empty: keep the present one)' : 'Password of root'}
        <input
          name="password"
          type="password"
          autocomplete="new-password"
          required={!hasRoot}
          autofocus
        />
      </label>
    </ActionDialog>
  );
}

function Disable({ close }: { readonly close: () => void }) {
  const disable = async (etcd: Etcd): Promise<string> => {
    await change(etcd, () => etcd.call('/v3/auth/disable', {}));
    forgetLogin();
    return 'Authentication is off';
  };
  return (
    <ActionDialog
      title="Disable authentication"
      action="Disable"
      isDangerous
      run={disable}
      close={close}
    >
      <p>
        Everybody who can reach the cluster may then read and write all keys, without a login. All
        logins end{identity.value !== null && ', also yours'}. Users and roles stay, for when you
        enable it again.
      </p>
    </ActionDialog>
  );
}
