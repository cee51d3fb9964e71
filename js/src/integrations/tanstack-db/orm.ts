/**
 * Gives an expression of TanStack DB the server's names and times. A `Date` stands for its whole
 * millisecond, because TanStack DB sees no finer differences: `eq(due, date)` becomes
 * `due >= date AND due < date + 1 ms`.
 */
import type { RowCodec } from '../../definitions/definitions.js'
import { END_OF_TIME, toText } from '../../orm/dates.js'
import { columnOf, type Expression, MIRRORED } from './filter.js'

const call = (name: string, ...args: Expression[]) => ({ type: 'func', name, args }) as Expression
const literal = (value: unknown) => ({ type: 'val', value }) as Expression
const textAt = (time: number) => literal(toText(new Date(time)))

/** Compares a column with a millisecond. */
export function compareTime(name: string, column: Expression, time: number): Expression {
  if (Math.abs(time) === END_OF_TIME) return call(name, column, textAt(time))
  if (name === 'eq') return call('and', compareTime('gte', column, time), compareTime('lte', column, time))
  if (name === 'lte') return call('lt', column, textAt(time + 1))
  if (name === 'gt') return call('gte', column, textAt(time + 1))
  return call(name, column, textAt(time))
}

export function forServer(row: RowCodec, expression: Expression): Expression {
  if (expression.type === 'val') return expression
  if (expression.type === 'ref') {
    return { ...expression, path: expression.path.map((name) => row.path('server', name)) } as Expression
  }
  const args = expression.args.map((arg) => forServer(row, arg))
  const isMirrored = args[0]?.type === 'val'
  const [column, operand] = isMirrored ? [args[1], args[0]] : args
  const { name } = expression
  if (!column || operand?.type !== 'val' || !row.isDate(columnOf(column) ?? '')) return call(name, ...args)
  const value: unknown = operand.value
  if (value instanceof Date) {
    const operator = (isMirrored && MIRRORED[name as keyof typeof MIRRORED]) || name
    return compareTime(operator, column, value.getTime())
  }
  const dates = name === 'in' && Array.isArray(value) ? value.filter((item) => item instanceof Date) : []
  if (!dates.length) return call(name, ...args)
  return call('or', ...dates.map((date) => compareTime('eq', column, date.getTime())))
}
