/** A frozen object of the members that have a value: those that are undefined are absent. */
export function defined<T extends object>(members: { readonly [K in keyof T]: T[K] | undefined }): T {
  return Object.freeze(Object.fromEntries(Object.entries(members).filter(([, value]) => value !== undefined))) as T
}
