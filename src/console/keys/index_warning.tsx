import { TriangleAlert } from 'lucide-preact';
import { REINDEX_GUIDE } from '../../browse/collections/indexes.ts';

/** The console cannot link to the manual, which is in the package. A test compares the two. */
const EXAMPLE = `// repair.ts
import type { Etcd } from 'edgetcd/client';
import { records } from 'edgetcd/records';
import { users } from './collections.ts';

export async function repairUsers(etcd: Etcd): Promise<Response> {
  const cursor = await etcd.get('reindex/users'); // where the previous request has stopped
  const step = await records(etcd).reindex(users, { cursor });
  if (step.cursor) await etcd.put('reindex/users', step.cursor, { ttl: 600 });
  else await etcd.delete().key('reindex/users');
  return Response.json({ done: !step.cursor, duplicates: step.duplicates, invalid: step.invalid });
}`;

export function IndexWarning({ text }: { readonly text: string }) {
  return (
    <div class="index-warning" role="alert">
      <TriangleAlert size={16} aria-hidden />
      <p>{text}</p>
      <details>
        <summary>How to run reindex</summary>
        <p>
          Add this file to your Worker, with your collection in place of <code>users</code>. Call
          the function from a route for administrators, and repeat the request until the response
          has <code>"done":true</code>.
        </p>
        <pre>{EXAMPLE}</pre>
        <p>
          The manual explains the result: <code>{REINDEX_GUIDE}</code>
        </p>
      </details>
    </div>
  );
}
