import type { Command } from '../../src/shared/api/gen/command_pb.ts';
import type { zeroMessage } from '../../src/shared/api/json/decode.ts';
import type { FieldPlan, MessagePlan, planOf } from '../../src/shared/api/protobuf/message_plan.ts';
import { must } from '../../src/shared/lib/assert.ts';
import { utf8 } from '../../src/shared/lib/bytes.ts';
import { intBetween, type Prng } from '../../src/shared/lib/prng.ts';
import { PREVIOUS_FEATURE_LEVEL } from './release.ts';

const TEXTS = [
  ...['', 'a', 'b', 'x', 'root', 'root', 'guest', '3.5.0', 'http://h:1', 'http://h:2', '/a*'],
  ...['/1', '/1/a', '/1/a', '/1/b/c', '/1/a/d', '/1/_hidden', '\ufeffa', '/1/\ufeffb'],
];
const KEYS = ['', 'a', 'a', 'b', 'ab', 'c', '\0'].map(utf8);

/** The messages of a release. */
export interface Schema {
  readonly planOf: typeof planOf;
  readonly zeroMessage: typeof zeroMessage;
}

/** Commands after which most others fail, so only few logs have them. */
const RARE = new Set(['alarm', 'authEnable', 'authBootstrap', 'v2AuthSwitch']);

/** Random commands of every kind, with few names and small numbers, so that they interact. */
export class RandomCommands {
  readonly #prng: Prng;
  readonly #schema: Schema;
  /** Each log has only some kinds of commands. */
  readonly #kinds: readonly FieldPlan[];
  /** The time in commands. */
  nowMs = 1_000_000;

  constructor(prng: Prng, schema: Schema) {
    this.#prng = prng;
    this.#schema = schema;
    const all = schema.planOf('edgetcd.Command').fields.filter(({ oneof }) => oneof !== null);
    const share = this.#pick([0.1, 0.3, 0.6]);
    const isChosen = ({ localName }: FieldPlan) =>
      prng.next() < (RARE.has(localName) ? 0.08 : share);
    const chosen = all.filter(isChosen);
    this.#kinds = chosen.length > 0 ? chosen : all;
  }

  /** @param revision the current one of the store */
  next(revision: number): Command['request'] {
    this.nowMs += intBetween(this.#prng, 0, 300);
    const kind = this.#pick(this.#kinds);
    const value = this.#value(kind, revision, 4);
    return { case: kind.localName, value } as Command['request'];
  }

  #pick<T>(items: readonly T[]): T {
    return must(items[intBetween(this.#prng, 0, items.length - 1)], 'an item');
  }

  #message(plan: MessagePlan, revision: number, depth: number): Record<string, unknown> {
    const message = this.#schema.zeroMessage(plan);
    for (const field of plan.fields) {
      const isName = ['name', 'key', 'path'].includes(field.name);
      if (!isName && this.#prng.next() < 0.4) continue;
      if (field.type.kind === 'message' && depth === 0) continue;
      const one = () => this.#value(field, revision, depth);
      const value = field.repeated
        ? Array.from({ length: intBetween(this.#prng, 0, 2) }, one)
        : one();
      if (field.oneof === null) message[field.localName] = value;
      else message[field.oneof] = { case: field.localName, value };
    }
    return message;
  }

  #value({ name, type }: FieldPlan, revision: number, depth: number): unknown {
    switch (type.kind) {
      case 'message':
        return this.#message(type.plan, revision, depth - 1);
      case 'bytes':
        return this.#pick(KEYS);
      case 'string':
        return this.#pick(TEXTS);
      case 'bool':
        return this.#prng.next() < 0.4;
      case 'enum':
        return this.#pick([...type.nameByNumber.keys()]);
      case 'int32':
      case 'uint32':
        // No cluster with a member of the previous release has a higher level.
        return intBetween(this.#prng, 0, name === 'feature_level' ? PREVIOUS_FEATURE_LEVEL : 3);
      default: {
        if (name.endsWith('_ms')) return BigInt(this.nowMs + this.#pick([-500, 500, 100_000]));
        const near = Math.max(0, revision - intBetween(this.#prng, -1, 3));
        return BigInt(this.#pick([0, 0, 1, 2, 3, 7, 60, near, near]));
      }
    }
  }
}
