/** Checks that run only in a development build. */
import { pageWide } from './page.js'

// Bundlers replace `process.env.NODE_ENV`, although a browser has no `process`.
declare const process: { readonly env: { readonly NODE_ENV?: string } }

/** Runs a check, unless this is a production build. A minifier then removes the check too. */
export function inDevelopment(check: () => void): void {
  try {
    if (process.env.NODE_ENV !== 'production') check()
  } catch {
    // A page without a bundler counts as production.
  }
}

/** The names that `defineEntity` has been given. A generated file defines every entity. */
export const definedEntities = /* @__PURE__ */ pageWide('entities', () => new Set<string>())

const reported = /* @__PURE__ */ new Set<string>()

/** Warns of a programmer's mistake, the first time that it happens. */
export function reportMistake(message: string): void {
  if (!reported.has(message)) console.warn(`tidewire: ${message}`)
  reported.add(message)
}
