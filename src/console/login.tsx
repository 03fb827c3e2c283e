import { useState } from 'preact/hooks';
import { hasClass } from '../shared/api/errors/classify.ts';
import { identity, logIn } from './connection.ts';
import { useModal } from './ui/dialog.tsx';

/**
 * Covers the page until the user has logged in. What was typed below it stays. It is modal, because
 * a login can also end while another dialog is open.
 */
export function Login({ reason }: { readonly reason: string }) {
  const box = useModal();
  const [problem, setProblem] = useState<string | null>(null);
  const [isBusy, setBusy] = useState(false);
  const lastUser = identity.value?.user ?? '';
  const submit = async (event: SubmitEvent): Promise<void> => {
    event.preventDefault();
    const fields = new FormData(event.currentTarget as HTMLFormElement);
    setBusy(true);
    try {
      await logIn(String(fields.get('user')), String(fields.get('password')));
    } catch (error) {
      setProblem(reasonOf(error));
      setBusy(false);
    }
  };
  return (
    <dialog
      ref={box}
      class="login"
      aria-label="Log in"
      onCancel={(event) => event.preventDefault()}
      // Browsers close a dialog when Escape is pressed again.
      onClose={({ currentTarget }) => currentTarget.isConnected && currentTarget.showModal()}
    >
      <form onSubmit={submit}>
        <h1>Log in</h1>
        <p class="muted">{reason}</p>
        <label>
          User
          <input
            name="user"
            autocomplete="username"
            value={lastUser}
            autofocus={lastUser === ''}
            required
          />
        </label>
        <label>
          Password
          <input
            name="password"
            type="password"
            autocomplete="current-password"
            autofocus={lastUser !== ''}
            required
          />
        </label>
        {problem !== null && (
          <p class="error" role="alert">
            {problem}
          </p>
        )}
        <button type="submit" class="primary" disabled={isBusy}>
          Log in
        </button>
      </form>
    </dialog>
  );
}

function reasonOf(error: unknown): string {
  const message = error instanceof Error ? error.message : String(error);
  return hasClass(message, 'wrongPassword') ? 'The user or the password is wrong.' : message;
}
