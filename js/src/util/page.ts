/** Defined in the npm package. Copies with the same value agree on their internal names. */
declare const TIDEWIRE_PACKAGE: string | undefined

/** A value that all bundled copies of this build of the package share. */
export function pageWide<T>(name: string, make: () => T): T {
  if (typeof TIDEWIRE_PACKAGE === 'undefined') return make()
  const page = globalThis as unknown as Record<symbol, T>
  const key = Symbol.for(`tidewire ${TIDEWIRE_PACKAGE} ${name}`)
  page[key] ??= make()
  return page[key]
}
