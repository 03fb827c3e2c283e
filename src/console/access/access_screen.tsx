import { LockOpen } from 'lucide-preact';
import { useRef } from 'preact/hooks';
import { isEditing, userName } from '../connection.ts';
import { textParam } from '../route.ts';
import { Problem, ScreenHead } from '../ui/screen.tsx';
import { Text } from '../ui/text.tsx';
import { useData } from '../ui/use_data.ts';
import { AccountList } from './account_list.tsx';
import { type Accounts, readAccounts } from './accounts.ts';
import { changes } from './actions.ts';
import { AuthSwitch } from './auth_switch.tsx';
import { Question } from './question.tsx';
import { RolePane } from './role_pane.tsx';
import { UserPane } from './user_pane.tsx';

/** Who may do what: users and roles on the left, one of them on the right. */
export function Access() {
  const last = useRef<Accounts | null>(null);
  const { value, problem, reload } = useData(
    async (etcd) => {
      last.current = await readAccounts(etcd, last.current);
      return last.current;
    },
    [changes.value],
  );
  const failure = problem ?? value?.problem.value ?? null;
  const hasSelection = (textParam('user') ?? textParam('role')) !== undefined;
  return (
    <div class={hasSelection ? 'access with-selection' : 'access'}>
      <ScreenHead title="Access" about={value && <Status accounts={value} />}>
        {isEditing.value && value?.isRoot && <AuthSwitch accounts={value} />}
      </ScreenHead>
      {failure !== null && <Problem text={failure} retry={reload} />}
      {value === null && failure === null && <p class="muted">Reading users and roles…</p>}
      {value !== null && !value.isEnabled && <OpenCluster />}
      {value !== null && (
        <div class="access-panes card">
          <AccountList accounts={value} />
          <section class="account-pane" aria-label="Selection">
            <Selection accounts={value} />
          </section>
        </div>
      )}
    </div>
  );
}

function Status({ accounts }: { readonly accounts: Accounts }) {
  const { isEnabled, isRoot } = accounts;
  if (!isEnabled) return <>Authentication is off: nobody needs a login.</>;
  if (userName.value === undefined) {
    return <>Authentication is on. Your token may change users and roles.</>;
  }
  const user = (
    <strong>
      <Text text={userName.value} />
    </strong>
  );
  if (isRoot) return <>Authentication is on. You are {user}, and may change users and roles.</>;
  return (
    <>
      Authentication is on. You are {user}, without the role root: you see only your own roles. To
      see or change others, log in as root.
    </>
  );
}

function OpenCluster() {
  return (
    <div class="open-cluster card">
      <LockOpen size={24} aria-hidden />
      <div>
        <h2>This cluster has no logins</h2>
        <p>
          Everybody who can reach it may read and write all keys. That is fine on your own machine,
          and inside a Worker that lets only its own code and its owner in. For others, add roles
          and users, give your programs a login, then enable authentication.
        </p>
        {!isEditing.value && <p class="muted">Allow editing to begin.</p>}
      </div>
    </div>
  );
}

function Selection({ accounts }: { readonly accounts: Accounts }) {
  const user = textParam('user');
  const role = textParam('role');
  if (user !== undefined && accounts.users.includes(user)) {
    return <UserPane key={user} accounts={accounts} user={user} />;
  }
  if (role !== undefined && (accounts.roles.includes(role) || role === 'root')) {
    return <RolePane key={role} accounts={accounts} role={role} />;
  }
  return (
    <>
      {(user ?? role) !== undefined && (
        <p class="muted">There is no {user === undefined ? 'role' : 'user'} of this name.</p>
      )}
      <h2>Who may do what?</h2>
      <Question accounts={accounts} />
      <p class="muted">Or choose a user or a role to see what it allows.</p>
    </>
  );
}
