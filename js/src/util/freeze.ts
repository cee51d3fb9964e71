/**
 * Freezes a JSON value and all that is in it: components that share it cannot change it for each
 * other.
 */
export function freeze<T>(value: T): T {
  // Not recursive: a JSON column may be deeper than the call stack.
  const stack: unknown[] = [value]
  while (stack.length) {
    const next = stack.pop()
    if (next && typeof next === 'object' && !Object.isFrozen(next)) for (const member of Object.values(Object.freeze(next))) stack.push(member)
  }
  return value
}
