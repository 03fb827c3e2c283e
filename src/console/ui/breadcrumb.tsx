import { House } from 'lucide-preact';
import { Fragment } from 'preact';
import { SLASH } from '../../browse/folders.ts';
import { linkTo } from '../route.ts';
import type { ScreenName } from '../screens.ts';
import { KeyName } from './key_name.tsx';
import { Bytes } from './text.tsx';

interface Props {
  readonly prefix: Uint8Array;
  /** Where the links lead. */
  readonly screen?: ScreenName;
}

/** The folders that lead to this one, as links. */
export function Breadcrumb({ prefix, screen = 'keys' }: Props) {
  const folders: Uint8Array[] = [];
  for (let at = 0; at < prefix.length; at++) {
    if (prefix[at] === SLASH) folders.push(prefix.subarray(0, at + 1));
  }
  const rest = prefix.subarray(folders.at(-1)?.length ?? 0);
  return (
    <nav class="breadcrumb" aria-label="Folders above">
      <a href={linkTo(screen)} title="All keys">
        <House size={15} aria-label="All keys" />
      </a>
      {folders.map((folder, i) => {
        const from = folders[i - 1]?.length ?? 0;
        const name = folder.subarray(from, -1);
        return (
          <Fragment key={i}>
            {name.length > 0 && <span class="muted">/</span>}
            <a href={linkTo(screen, { prefix: folder })}>
              {/* Keys such as /registry/pods begin with a folder without a name. */}
              {name.length > 0 ? <KeyName of={folder.subarray(0, -1)} from={from} /> : '/'}
            </a>
          </Fragment>
        );
      })}
      {rest.length > 0 && (
        <span>
          <span class="muted">/</span> <Bytes bytes={rest} />…
        </span>
      )}
    </nav>
  );
}
