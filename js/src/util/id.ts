/** Returns 128 random bits. They are no secret where there is no `crypto`, as in React Native. */
export function randomNumbers(): Uint32Array {
  const numbers = new Uint32Array(4)
  return globalThis.crypto?.getRandomValues(numbers) ?? numbers.map(() => Math.random() * 2 ** 32)
}

/** 128 random bits, as text of at most 43 characters. */
export function randomId(): string {
  return randomNumbers().join('-')
}
