/** The tables of the page's entities and queries, for whatever names them by a string. */
import { pageWide } from '../util/page.js'
import { Codec } from './codec.js'

export const entities = /* @__PURE__ */ pageWide('ormEntities', () => new Map<string, Codec>())
export const queryRows = /* @__PURE__ */ pageWide('ormQueries', () => new Map<string, Codec>())

const UNCHANGED = /* @__PURE__ */ new Codec()

/** The rows of an entity that the generated file does not have pass unchanged. */
export const codecOf = (entity: string | undefined): Codec => entities.get(entity ?? '') ?? UNCHANGED

/** Returns the page's name for a column of any entity. It does not depend on the entity. */
export function columnName(name: string): string {
  return [...entities.values()].reduce((spelled, codec) => codec.path('page', spelled), name)
}
