import type { Shape, SnapshotFrame } from '../protocol/frames.js'
import type { RecordId, RecordRef } from './tx.js'
import type { ColumnType, Order } from '../match/index.js'
import { withoutEmptyFields } from './empty-fields.js'
import { definedEntities, inDevelopment } from '../util/development.js'

/** What a channel carries. A member left out is `unknown`. */
export interface ChannelTypes {
  readonly message?: unknown
  readonly presence?: unknown
  readonly state?: unknown
}

/** The type of member K of T, or unknown. */
export type TypeOf<T, K extends keyof ChannelTypes> = K extends keyof T ? T[K] : unknown

/** The names in braces of a pattern: `'orgId'` for `'org.{orgId}.feed'`. */
export type ParamNames<Pattern extends string> = Pattern extends `${string}{${infer Name}}${infer Rest}` ? Name | ParamNames<Rest> : never

/** The parameters of a pattern. */
export type Params<Pattern extends string> = { readonly [Name in ParamNames<Pattern>]: string | number }

/** One channel, with the types of what it carries. It is plain data: making one opens nothing. */
export interface ChannelRef<T extends ChannelTypes = ChannelTypes> {
  readonly channel: string
  /** Only for the type checker. */
  readonly carries?: T
}

/** A family of channels. Called with the parameters, it gives one of them. */
export interface ChannelDefinition<Pattern extends string = string, T extends ChannelTypes = ChannelTypes> {
  (...params: [ParamNames<Pattern>] extends [never] ? [] : [params: Params<Pattern>]): ChannelRef<T>
  readonly pattern: Pattern
  /**
   * Returns the same definition with the types of what its channels carry: no member but those of
   * {@link ChannelTypes}.
   */
  types<U extends ChannelTypes & { readonly [K in Exclude<keyof U, keyof ChannelTypes>]: never }>(): ChannelDefinition<Pattern, U>
}

/** The input of a live query: a JSON object. */
export type QueryInput = Readonly<Record<string, unknown>>

/** A row whose columns are not known to the type checker. */
export type AnyRow = Readonly<Record<string, unknown>>

/** What a client needs to work out the shape of a query for any input. */
interface Template {
  /** That of the server's definition. If the server sends another, the template is not used. */
  readonly fingerprint: string
  /** The optional inputs. */
  readonly defaults?: QueryInput
  readonly orders?: Readonly<Record<string, Order>>
  /** The query's own columns that the input `filter` may test. */
  readonly filter?: Readonly<Record<string, ColumnType>>
  /**
   * The ascending order for each name that the input `sort` may use. With `nullsLast`, NULL also
   * comes last when it descends. On MySQL, `following` takes the place of `keys`: the primary key
   * then follows the last direction of a sort.
   */
  readonly sort?: Readonly<Record<string, Order & { readonly nullsLast?: boolean; readonly following?: Order['keys'] }>>
  /** Default: the `shape` of the query. */
  readonly shape?: Omit<Shape, 'params'>
}

/** A live query with an input, and the type of its rows. It is plain data. */
export interface QueryRef<Row = AnyRow> {
  readonly query: string
  readonly input?: QueryInput | undefined
  /** The query's condition and order, with which `tidewire/local` answers it offline. */
  readonly shape?: Shape
  /** `tidewire types --local` writes it for `instant`. Null: only the server may answer. */
  readonly template?: Template | null
  /** Names the row type. A stored result with another fingerprint, or none, is not shown. */
  readonly fingerprint?: string
  /** The keys that the query declares. Equal values of these inputs share a subscription. */
  readonly reserved?: readonly ('filter' | 'sort')[]
  /** With `tidewire types --orm`, it translates the rows. `input` is translated already. */
  readonly _names?: QueryTranslator | undefined
  /** Only for the type checker. */
  readonly row?: Row
}

/** A live query. Called with the input, it gives a list to follow. */
export type QueryDefinition<Input, Row> = (...input: object extends Input ? [input?: Input] : [input: Input]) => QueryRef<Row>

/**
 * Defines a family of channels.
 *
 * ```ts
 * const chat = defineChannel('chat.{room}').types<{ message: Text; presence: User; state: Cursor }>()
 * client.channel(chat({ room: 'general' }))
 * ```
 *
 * Every text is good for a parameter: what a name cannot have is escaped, so that no parameter
 * reaches into another channel. The server's guards see it as it was.
 */
export function defineChannel<const Pattern extends string>(pattern: Pattern): ChannelDefinition<Pattern> {
  const definition = (params?: Readonly<Record<string, unknown>>) => ({ channel: channelName(pattern, params) })
  return Object.assign(definition, { pattern, types: () => definition as never }) as never
}

/**
 * Defines a live query. `tidewire types` writes these for all queries that a server declares.
 *
 * ```ts
 * const board = defineQuery<{ list: number }, Card>('board')
 * client.query(board({ list: 7 }))
 * ```
 */
export function defineQuery<Input = QueryInput, Row = AnyRow>(query: string, options?: Pick<QueryRef, 'shape' | 'fingerprint' | 'template' | 'reserved'>): QueryDefinition<Input, Row> {
  return ((input?: QueryInput) => ({ query, input: withoutEmptyFields(input), ...options })) as never
}

/**
 * Defines an entity, for typed references to its records.
 *
 * ```ts
 * const card = defineEntity<Card>('card')
 * useRecord(card(7))
 * ```
 */
export function defineEntity<Row = AnyRow>(of: string): (id: RecordId) => RecordRef<Row> {
  inDevelopment(() => definedEntities.add(of))
  return (id) => ({ of, id })
}

const NAME = /^[\w:@~=-]+(\.[\w:@~=-]+)*$/

/** Whether a channel can have this name. */
export function isName(name: string): boolean {
  return NAME.test(name) && name.length <= 255
}

/**
 * The name of a channel of a pattern. In a parameter everything but letters, digits and `_-:@~` is
 * written as `=XX` for each byte of UTF-8. One that is missing or empty makes a name that no
 * channel has.
 */
export function channelName(pattern: string, params: Readonly<Record<string, unknown>> = {}): string {
  return pattern.replace(/\{([^}]*)\}/g, (_, name: string) => escaped(String(params[name] ?? ''), /[^\w:@~-]/gu, '='))
}

/** The text with a sign and two digits for each byte of the characters that it may not have. */
export function escaped(text: string, not: RegExp, sign: string): string {
  return text.replace(not, (character) => Array.from(new TextEncoder().encode(character), (byte) => sign + byte.toString(16).padStart(2, '0').toUpperCase()).join(''))
}

/** The rows of a live query as a server read them. Plain data. */
export type InitialRows<Row = AnyRow> = Omit<SnapshotFrame, 'type' | 'qid' | 'rows'> & {
  // Unlike an interface, the mapped type can be assigned to the rows of any query.
  readonly rows: readonly (unknown extends Row ? AnyRow : { readonly [Column in keyof Row]: Row[Column] })[]
  /** Of a paginated query: the size of its window. A further row means that more follow. */
  readonly window?: number
}

/** Translates between the server's names and an ORM's. */
export interface RowCodec {
  to<T>(side: 'server' | 'page', value: T): T
  shown<T>(value: T): T
  path(side: 'server' | 'page', path: string): string
  cursor<T>(row: T): T
  filter(filter: unknown): unknown
  isDate(name: string): boolean
}

/** Translates one query. */
export interface QueryTranslator {
  readonly row: RowCodec
  view(query: object): object
  initial(read: InitialRows): InitialRows
  firstRows(read: InitialRows): readonly AnyRow[]
}
