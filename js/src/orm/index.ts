/**
 * What a file of `tidewire types --orm` imports. Applications need not import it themselves.
 *
 * It translates at the client's public edge: pages have camelCase names and dates, while the wire,
 * checksums, stored results and the outbox keep the server's names and texts.
 */
import {
  type AnyRow,
  defineQuery as defineServerQuery,
  type QueryDefinition,
  type QueryInput,
} from '../definitions/definitions.js'
import {
  defineMutation as defineServerMutation,
  type MutationOptions,
  type ValidatingMutation,
} from '../mutation/define.js'
import type { AnyEntities } from '../mutation/entity-tx.js'
import { orm } from '../mutation/orm-hooks.js'
import type { AnyOptions } from '../mutation/types.js'
import { Codec, type Names } from './codec.js'
import { entities, queryRows } from './entities.js'
import { type MutationNames, MutationTranslator } from './mutation.js'
import { page } from './page.js'
import { type QueryNames, QueryTranslator } from './query.js'

/** The value of a JSON column. Like a parsed text, it fits whichever type a model gives it. */
export type Json = ReturnType<typeof JSON.parse>

/** Gives the records of entities the page's names in all optimistic updates and hooks. */
export function registerEntities(tables: Readonly<Record<string, Names>>): void {
  for (const [entity, names] of Object.entries(tables)) entities.set(entity, new Codec(names))
  Object.assign(orm, page)
}

/** Defines a live query whose inputs and rows have the page's names. */
export function defineQuery<Input = QueryInput, Row = AnyRow>(
  query: string,
  { names, ...options }: NonNullable<Parameters<typeof defineServerQuery>[1]> & { readonly names: QueryNames },
): QueryDefinition<Input, Row> {
  const _names = new QueryTranslator(names, options.reserved)
  const own = defineServerQuery(query, options)
  queryRows.set(query, _names.row)
  Object.assign(orm, page)
  return ((input?: QueryInput) => ({ ...own(_names.input(input ?? {})), _names })) as never
}

/** Defines a mutation whose input and result have the page's names, if it has `names`. */
export function defineMutation<Input = Readonly<Record<string, unknown>>, Result = unknown, Entities = AnyEntities>(
  mutation: string,
  { names, ...options }: MutationOptions<Input, Result> & { readonly names?: MutationNames } = {},
): ValidatingMutation<Input, Result, Entities> {
  if (!names) return defineServerMutation(mutation, options)
  const _names = new MutationTranslator(names)
  Object.assign(orm, page)
  return _names.definition(defineServerMutation(mutation, { ...(options as AnyOptions), _names })) as never
}
