import { signal } from '@preact/signals';
import type { Etcd } from '../../client/index.ts';
import { utf8 } from '../../shared/lib/bytes.ts';
import { withoutPause } from '../activity.ts';
import { problemOf, usedClient } from '../connection.ts';
import { notify } from '../ui/notices.tsx';
import { plainText } from '../ui/text.tsx';

type Action = (etcd: Etcd) => Promise<unknown>;

/** Rises with each change of users and roles by this page, which then reads them again. */
export const changes = signal(0);

/** Changes users or roles. @throws what the call throws */
export async function change(etcd: Etcd, action: Action): Promise<void> {
  try {
    await action(etcd);
  } finally {
    changes.value++;
  }
}

/** Changes users or roles, and says so, or why not. */
export async function changeNow(done: string, action: Action, undo?: Action): Promise<void> {
  try {
    await withoutPause(() => change(usedClient(), action));
    const back = undo && { label: 'Undo', run: () => void changeNow('Undone', undo) };
    notify(done, back ?? null);
  } catch (error) {
    notify(problemOf(error) ?? 'Nothing was changed.', null, true);
  }
}

/** A name in a message: no character can hide in it. */
export function named(name: string): string {
  return plainText(utf8(name));
}
