import { createListeners } from '../util/observable.js'
import { pageWide } from '../util/page.js'
import type { AnyOptions } from './types.js'

export interface Definition {
  readonly mutation: string
  readonly options: AnyOptions
}

/** The newest definition of each name and alias, for writes stored by another tab or page load. */
export const registry = /* @__PURE__ */ pageWide('registry', () => new Map<string, Definition>())

/** Notified of each definition, such as that of a lazily loaded route. */
export const registrations = /* @__PURE__ */ pageWide('registrations', () => createListeners())

export function register(definition: Definition, into = registry): void {
  for (const name of [definition.mutation, ...(definition.options.aliases ?? [])]) into.set(name, definition)
  registrations._emit()
}
