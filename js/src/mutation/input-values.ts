/** The types and numbers of declared inputs, exactly as the server's package `inputs` has them. */

export const TYPE_NOUNS = {
  bool: 'true or false',
  int: 'a whole number',
  number: 'a number',
  text: 'a string',
  uuid: 'a UUID',
  date: 'a date',
  timestamp: 'a date and time',
  timestamptz: 'a date and time with an offset',
  bytes: 'base64',
}

export type InputType = keyof typeof TYPE_NOUNS

/** Inclusive bounds. They are decimal texts, so that no digit is rounded. */
export interface Interval {
  readonly min?: string
  readonly max?: string
}

/** One entry of a mutation's `input`. `tidewire types` writes it. */
export interface InputRule {
  readonly name: string
  readonly aliases?: readonly string[]
  readonly type?: InputType
  readonly list?: boolean
  readonly optional?: boolean
  readonly default?: unknown
  readonly max?: number
  readonly length?: Interval
  readonly range?: Interval
  readonly in?: readonly unknown[]
  /** The rules for the items of a list of objects. */
  readonly members?: readonly InputRule[]
}

const DECIMAL = /^(-?\d{1,400})(?:\.(\d{1,400}))?(?:e([+-]?\d{1,3}))?$/i
const UUID = /^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/i
const BASE64 = /^[a-z\d+/]*={0,2}$/i
const TIME = /^(\d{4}-\d\d-\d\d)([T ](?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d(?:\.\d{1,9})?(Z|[+-][01]\d:[0-5]\d)?)?$/

/** A number or a decimal text as a numerator and a denominator. Undefined for anything else. */
function fractionOf(value: unknown): readonly [bigint, bigint] | undefined {
  const parts = typeof value !== 'object' && DECIMAL.exec(String(value))
  if (!parts) return undefined
  const [, whole, decimals = '', exponent = '0'] = parts
  const shift = Number(exponent) - decimals.length
  const zeros = (count: number) => '0'.repeat(Math.max(count, 0))
  return [BigInt(whole + decimals + zeros(shift)), BigInt(`1${zeros(-shift)}`)]
}

/** Has the sign of `a - b`. It is NaN unless both are numbers. */
export function compare(a: unknown, b: unknown): number {
  const [x, y] = [fractionOf(a), fractionOf(b)]
  return x && y ? Number(x[0] * y[1] - y[0] * x[1]) : Number.NaN
}

/** The bound that a number fails, such as `at most 9`. */
export function violation(value: unknown, { min, max }: Interval = {}): string | undefined {
  if (compare(value, min) < 0) return `at least ${min}`
  return compare(value, max) > 0 ? `at most ${max}` : undefined
}

export function hasType(type: InputType, value: unknown): boolean {
  if (type === 'bool') return typeof value === 'boolean'
  if (type === 'int' || type === 'number') {
    const fraction = fractionOf(value)
    return !!fraction && (type === 'number' || !(fraction[0] % fraction[1]))
  }
  if (typeof value !== 'string') return false
  if (type === 'text') return true
  if (type === 'uuid') return UUID.test(value)
  if (type === 'bytes') return BASE64.test(value) && value.length % 4 === 0
  const [, date, time, offset] = TIME.exec(value) ?? []
  // Some engines turn February 30 into a day of March.
  if (!date || !new Date(date).toJSON()?.startsWith(date)) return false
  return type === 'date' ? !time : !!(type === 'timestamp' ? time : offset)
}

/** The size of a string's value. */
export function bytesOf(type: InputType | undefined, text: string): number {
  if (type === 'bytes') return Math.floor((text.replace(/=/g, '').length * 3) / 4)
  return new TextEncoder().encode(text).length
}
