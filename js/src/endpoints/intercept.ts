export type Call = (...args: unknown[]) => unknown

/** Replaces a method of an object, if it has that method. `original` calls what it replaces. */
export function intercept(target: object, name: string, replacement: (original: Call, args: unknown[]) => unknown) {
  const methods = target as Record<string, unknown>
  const method = methods[name]
  if (typeof method !== 'function') return
  const original: Call = (...args) => method.apply(target, args)
  methods[name] = (...args: unknown[]) => replacement(original, args)
}
