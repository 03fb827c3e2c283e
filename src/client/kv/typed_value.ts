/**
 * A validator of any library that implements Standard Schema (https://standardschema.dev), such as
 * Zod, Valibot or ArkType.
 */
export interface Validator<Input = unknown, Output = Input> {
  /** The part that all these libraries have in common. */
  readonly '~standard': {
    readonly validate: (value: unknown) => Verdict<Output> | Promise<Verdict<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

type Verdict<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly ValueIssue[] };

/** One reason for which a validator has rejected a value. */
export interface ValueIssue {
  /** The validator's description of the problem. */
  readonly message: string;
  /** The part of the value in which it is wrong. */
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** A value is not JSON, or its validator has rejected it. */
export class EtcdValueError extends SyntaxError {
  override readonly name = 'EtcdValueError';
  /** The key of the value, without the prefix of its namespace. */
  readonly key: string;
  /** What the validator or the parser has found. */
  readonly issues: readonly ValueIssue[];

  constructor(key: string, issues: readonly ValueIssue[]) {
    const reasons = issues.slice(0, ISSUES_SHOWN).map(({ message, path = [] }) => {
      const names = path.map((step) => String(typeof step === 'object' ? step.key : step));
      return names.length === 0 ? message : `${names.join('.')}: ${message}`;
    });
    super(`the value of the key ${JSON.stringify(key)} is invalid: ${reasons.join('; ')}`);
    this.key = key;
    this.issues = issues;
  }
}

/** A long list may have an issue for each of its items. */
const ISSUES_SHOWN = 3;

/** @throws EtcdValueError */
export function parseValue(key: string, text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    throw new EtcdValueError(key, [{ message: `not JSON (${(error as Error).message})` }]);
  }
}

/** @throws TypeError for a value that JSON cannot express, such as undefined or a bigint */
export function jsonOfValue(key: string, value: unknown): string {
  let reason = `it is of the type ${typeof value}`;
  try {
    const text: string | undefined = JSON.stringify(value);
    if (text !== undefined) return text;
  } catch (error) {
    reason = (error as Error).message;
  }
  throw new TypeError(`the value of the key ${JSON.stringify(key)} has no JSON: ${reason}`);
}

/** Returns a promise only if the validator does. @throws EtcdValueError */
export function validated<T>(
  key: string,
  text: string,
  validator: Validator<unknown, T>,
): T | Promise<T> {
  const standard = validator?.['~standard'];
  if (!standard) throw new TypeError('json() takes a validator that implements Standard Schema');
  const outputOf = (verdict: Verdict<T>): T => {
    if (verdict.issues) throw new EtcdValueError(key, verdict.issues);
    return verdict.value;
  };
  const verdict = standard.validate(parseValue(key, text));
  return 'then' in verdict ? Promise.resolve(verdict).then(outputOf) : outputOf(verdict);
}
