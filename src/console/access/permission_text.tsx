import { scopeOf } from '../../browse/access.ts';
import { SLASH } from '../../browse/folders.ts';
import type { KeyRange } from '../../browse/keys.ts';
import type { messages } from '../../client/index.ts';
import { Bytes } from '../ui/text.tsx';

const VERBS = { READ: 'read', WRITE: 'write', READWRITE: 'read and write' } as const;

/** "read and write below config/" */
export function PermissionText({ permission }: { readonly permission: messages.Permission }) {
  return (
    <span>
      {VERBS[permission.permType]} <Where range={permission} />
    </span>
  );
}

export function Where({ range }: { readonly range: KeyRange }) {
  const scope = scopeOf(range);
  if (scope.kind === 'all') return <>all keys</>;
  const key = <Key bytes={scope.key} />;
  if (scope.kind === 'key') return <>the key {key}</>;
  if (scope.kind === 'from') return <>keys from {key} on</>;
  if (scope.kind === 'prefix') {
    const isFolder = scope.key.at(-1) === SLASH;
    return (
      <>
        {isFolder ? 'below' : 'keys that begin with'} {key}
      </>
    );
  }
  return (
    <>
      keys from {key} to before <Key bytes={range.rangeEnd} />
    </>
  );
}

function Key({ bytes }: { readonly bytes: Uint8Array }) {
  return (
    <code>
      <Bytes bytes={bytes} />
    </code>
  );
}
