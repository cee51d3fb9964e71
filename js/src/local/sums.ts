/**
 * Shows increments, each of them once.
 *
 * A query's row does not say whether it has a write, and the commit's patch often arrives before
 * the response. So an amount is added to the server's value only while the write cannot be in it:
 * once, before the write is sent. That sum is kept, and from then on the page shows the sum or the
 * server's value, whichever is further in the amount's direction.
 *
 * For example, a vote on 5 shows 6. A patch to 6 may be this vote or another user's, and 6 stays.
 * A patch to 9 shows 9. The response then says 10, which replaces the sum.
 */
import type { Columns } from '../definitions/tx.js'

/** One amount for one column. */
export interface Increment {
  /** Tells it from the other increments of its write. */
  readonly _name: string
  readonly _amount: unknown
  /** The column's value after the earlier writes, and in the server's row. */
  readonly _beneath: unknown
  readonly _server: unknown
  /** The column's value in the write's response. */
  readonly _answered: unknown
}

/** A write, as far as its sums depend on it. */
export interface Summed {
  /** The sums that this tab has computed. */
  readonly _sums: Record<string, unknown>
  /** The sums in the outbox, if the write may have been applied. Undefined before it is sent. */
  readonly _sent: Columns | undefined
}

/** The value to show for an increment. */
export function sumOf({ _name, _amount, _beneath, _server, _answered }: Increment, { _sums, _sent }: Summed): unknown {
  // What an earlier write has put there cannot include this one.
  const isOwn = _beneath !== _server
  if (_answered !== undefined) _sums[_name] = _answered
  else if (isOwn) _sums[_name] = add(_beneath, _amount)
  else if (!_sent) _sums[_name] ??= add(_beneath, _amount)
  const sum = _sums[_name] ?? _sent?.[_name]
  // Without a sum, the server's row counts. A new row starts at the amount.
  if (sum === undefined) return _beneath === undefined ? _amount : _beneath
  const isPassed = !isOwn && (Number(_server) - Number(sum)) * Number(_amount) >= 0
  return isPassed ? _server : sum
}

/** A decimal stays a string, and so keeps its scale. */
export const negated = (amount: unknown): unknown =>
  typeof amount === 'string' ? `-${amount}`.replace('--', '') : -Number(amount)

const decimalsOf = (value: unknown) => String(value).split('.')[1]?.length ?? 0

/** NULL counts as 0. Decimals are strings, and keep their scale. */
function add(value: unknown, amount: unknown): unknown {
  const sum = Number(value ?? 0) + Number(amount)
  if (!(Math.abs(sum) <= Number.MAX_SAFE_INTEGER)) return value
  return typeof (value ?? amount) === 'string' ? sum.toFixed(Math.max(decimalsOf(value), decimalsOf(amount))) : sum
}
