/** Replaces members of one of the runtime's objects, whose own ones are read-only. */
export function override<T extends object>(target: T, members: object): T {
  for (const [name, value] of Object.entries(members)) {
    Object.defineProperty(target, name, { value, configurable: true, writable: true });
  }
  return target;
}

/** The object with some of its members replaced. The platform's own methods need their object. */
export function replaced<T extends object>(
  target: T,
  members: Readonly<Record<string, unknown>>,
): T {
  return new Proxy(target, {
    get(_, name) {
      if (typeof name === 'string' && Object.hasOwn(members, name)) return members[name];
      const value: unknown = Reflect.get(target, name, target);
      return typeof value === 'function' ? value.bind(target) : value;
    },
  });
}
