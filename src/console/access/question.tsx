import { Check, X } from 'lucide-preact';
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { type Access, decide, type Grant, ROOT } from '../../browse/access.ts';
import type { KeyRange } from '../../browse/keys.ts';
import { Text } from '../ui/text.tsx';
import type { Accounts } from './accounts.ts';
import { PermissionText } from './permission_text.tsx';
import { RangeFields } from './range_fields.tsx';

interface Props {
  readonly accounts: Accounts;
  /** Absent: the question has a field for the user. */
  readonly user?: string;
}

/** "May ann write this key?", answered while it is typed. */
export function Question({ accounts, user: fixed }: Props) {
  const [typed, setTyped] = useState('');
  const [access, setAccess] = useState<Access>('write');
  const [range, setRange] = useState<KeyRange | null>(null);
  const user = fixed ?? typed;
  return (
    <section class="question" aria-label="Who may do what">
      <form onSubmit={(event) => event.preventDefault()}>
        <span>May</span>
        {fixed === undefined ? (
          <>
            <input
              aria-label="User"
              placeholder="user"
              list="users"
              value={typed}
              onInput={(event) => setTyped(event.currentTarget.value)}
            />
            <datalist id="users">
              {accounts.users.map((name) => (
                <option value={name} />
              ))}
            </datalist>
          </>
        ) : (
          <strong>
            <Text text={fixed} />
          </strong>
        )}
        <select
          aria-label="Access"
          value={access}
          onChange={(event) => setAccess(event.currentTarget.value as Access)}
        >
          <option value="write">write</option>
          <option value="read">read</option>
        </select>
        <RangeFields initial="key" changed={setRange} />
      </form>
      <div role="status">
        {user !== '' && range !== null && (
          <Answer accounts={accounts} user={user} access={access} range={range} />
        )}
      </div>
    </section>
  );
}

interface AnswerProps {
  readonly accounts: Accounts;
  readonly user: string;
  readonly access: Access;
  readonly range: KeyRange;
}

function Answer({ accounts, user, access, range }: AnswerProps) {
  if (!accounts.users.includes(user)) return <p class="muted">There is no user of this name.</p>;
  return (
    <>
      {!accounts.isEnabled && <p class="muted">Now everybody may. With authentication:</p>}
      <Decided accounts={accounts} user={user} access={access} range={range} />
    </>
  );
}

function Decided({ accounts, user, access, range }: AnswerProps) {
  const grants = accounts.grantsOf(user);
  if (grants === null) return <p class="muted">Reading its roles…</p>;
  if (grants.some(({ role }) => role === ROOT)) {
    return <Verdict isYes>Yes. The role root may do everything.</Verdict>;
  }
  const decision = decide(grants, access, range);
  if (decision.isAllowed) {
    return (
      <Verdict isYes>
        Yes. <Reasons grants={decision.grants} />
      </Verdict>
    );
  }
  if (decision.grants.length === 0) return <Verdict>No. None of its roles allows it.</Verdict>;
  return (
    <Verdict>
      No, only some of these keys. <Reasons grants={decision.grants} />
    </Verdict>
  );
}

function Reasons({ grants }: { readonly grants: readonly Grant[] }) {
  return (
    <>
      {grants.map(({ role, permission }) => (
        <span class="reason">
          The role{' '}
          <strong>
            <Text text={role} />
          </strong>{' '}
          may <PermissionText permission={permission} />.{' '}
        </span>
      ))}
    </>
  );
}

function Verdict({ isYes = false, children }: { isYes?: boolean; children: ComponentChildren }) {
  const Icon = isYes ? Check : X;
  return (
    <p class={isYes ? 'verdict yes' : 'verdict no'}>
      <Icon size={18} aria-hidden />
      <span>{children}</span>
    </p>
  );
}
