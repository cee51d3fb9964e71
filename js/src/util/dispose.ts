/** `Disposable`, if the project's TypeScript library declares it. */
export type Disposes = SymbolConstructor extends { readonly dispose: infer Key extends symbol }
  ? { [K in Key]: () => void }
  : unknown

/** Stops listening when it is called or disposed. */
export type Unsubscribe = (() => void) & Disposes

/** Makes a handle work with `using`. The fallback is the symbol that esbuild and Babel use. */
export function disposable<T extends object>(handle: T, dispose: () => void): T & Disposes {
  const key = (Symbol as { readonly dispose?: symbol }).dispose ?? Symbol.for('Symbol.dispose')
  return Object.assign(handle, { [key]: dispose }) as T & Disposes
}
