import type { Etcd } from '../../client/index.ts';
import { endOfPrefix } from '../../client/key_space.ts';
import { equalBytes } from '../../shared/lib/bytes.ts';
import { userName } from '../connection.ts';
import { linkTo } from '../route.ts';
import type { ScreenName } from '../screens.ts';
import { Problem } from './screen.tsx';
import { Bytes } from './text.tsx';
import { useData } from './use_data.ts';

interface Props {
  readonly problem: string;
  /** Where the links lead. */
  readonly screen?: ScreenName;
}

/** Where a user can begin who may not read everything: the keys of the user's roles. */
export function ReadableFolders({ problem, screen = 'keys' }: Props) {
  const user = userName.value;
  const { value } = useData(
    async (etcd) => (user === undefined ? [] : readableOf(etcd, user)),
    [user],
  );
  if (value === null || value.length === 0) return <Problem text={problem} />;
  return (
    <div class="readable">
      <p class="muted">You may read these keys:</p>
      <ul>
        {value.map(({ key, isPrefix }) => (
          <li>
            <a href={isPrefix ? linkTo(screen, { prefix: key }) : linkTo(screen, { key })}>
              <Bytes bytes={key} />
            </a>
          </li>
        ))}
      </ul>
    </div>
  );
}

interface Readable {
  readonly key: Uint8Array;
  readonly isPrefix: boolean;
}

async function readableOf(etcd: Etcd, name: string): Promise<Readable[]> {
  const { roles } = await etcd.call('/v3/auth/user/get', { name });
  const found = await Promise.all(roles.map((role) => etcd.call('/v3/auth/role/get', { role })));
  return found
    .flatMap(({ perm }) => perm)
    .filter(({ permType }) => permType !== 'WRITE')
    .map(({ key, rangeEnd }) => ({ key, isPrefix: equalBytes(rangeEnd, endOfPrefix(key)) }));
}
