import { Code, EtcdError } from '../errors/error.ts';

/** The two variables that govern both `EtcdKVService` and the route of `edgetcd kv copy`. */
export const MOVE_VARIABLES = ['EDGETCD_KV_FROM', 'EDGETCD_KV_TO'] as const;

/** Where edgetcd keeps the keys of a namespace. */
export interface Place {
  /** Null: the deployment's own. */
  readonly cluster: string | null;
  readonly prefix: string;
}

/** A namespace of Workers KV that gets the same writes as a prefix. */
export interface Move extends Place {
  /** Its name in the Worker's env. */
  readonly binding: string;
  /** FROM: the app and the copy read from Workers KV. TO: they read from edgetcd. */
  readonly variable: (typeof MOVE_VARIABLES)[number];
}

/** @throws EtcdError */
export function movesOf(env: object): Move[] {
  const moves: Move[] = [];
  for (const variable of MOVE_VARIABLES) {
    const text = String(Reflect.get(env, variable) ?? '');
    for (const item of text.trim() === '' ? [] : text.split(',')) {
      const [, binding, cluster = null, prefix] =
        /^([^\s=@]+)(?:@([^\s=]+))?=(\S.*)$/.exec(item.trim()) ?? [];
      if (!binding || !prefix) {
        throw refusal(
          `${variable} has "${item}": write a KV binding and a prefix, as in OLD_KV=kv/`,
        );
      }
      const move = { binding, cluster, prefix, variable };
      const rival = moves.find((other) => other.binding === binding || overlap(other, move));
      if (rival) {
        throw refusal(
          `${textOfMove(rival)} and ${textOfMove(move)} share a namespace or keys: keep one of them`,
        );
      }
      moves.push(move);
    }
  }
  return moves;
}

/**
 * The move of a binding with these props, if it has one.
 * @param from the namespace that the move must have
 * @throws EtcdError
 */
export function moveAt(env: object, place: Place, from?: string): Move | undefined {
  const move = movesOf(env).find((each) => overlap(each, place));
  if (move !== undefined && move.prefix !== place.prefix) {
    throw refusal(
      `the binding has the prefix ${place.prefix}: give it that of ${textOfMove(move)}`,
    );
  }
  if (from === undefined || from === move?.binding) return move;
  const needed = textOfMove({ ...place, binding: from, variable: 'EDGETCD_KV_FROM' });
  throw refusal(
    `the binding has from = "${from}", but no variable names that namespace with the prefix ` +
      `${place.prefix}: set ${needed}. If the migration is finished, remove the prop from instead`,
  );
}

/** @throws EtcdError */
export function namespaceOfMove(env: object, move: Move): KVNamespace {
  const bound = Reflect.get(env, move.binding);
  // A service binding seems to have every method, and would call itself.
  if (typeof bound?.getWithMetadata === 'function' && bound.fetch === undefined) return bound;
  const way = `add ${move.binding} to the kv_namespaces of the Worker that has the members`;
  throw refusal(`${textOfMove(move)} names no KV namespace: ${way}`);
}

/** As a wrangler.toml has it. */
export function textOfMove({ variable, binding, cluster, prefix }: Move): string {
  return `${variable} = "${binding}${cluster === null ? '' : `@${cluster}`}=${prefix}"`;
}

function overlap(a: Place, b: Place): boolean {
  const isNested = a.prefix.startsWith(b.prefix) || b.prefix.startsWith(a.prefix);
  return a.cluster === b.cluster && isNested;
}

function refusal(reason: string): EtcdError {
  return new EtcdError(Code.failedPrecondition, `edgetcd: ${reason}`);
}
