/**
 * Keeps the empty fields of a form from filtering by an include.
 *
 * JSON drops what is undefined, so `some: { id: undefined }` would become `some: {}`, which asks
 * for any related row. Such a `some` or `none` is therefore left out before the input is encoded.
 */
import { bigintAsText } from '../util/json.js'

/** Whether a value has members, as opposed to one like a date, which has its own JSON. */
const isGroup = (value: unknown): value is object => !!value && typeof value === 'object' && !('toJSON' in value)

/** Returns the operands in a part of a filter. An empty list is one, because it matches nothing. */
function operandsOf(part: unknown): unknown[] {
  const isOperand = !isGroup(part) || (Array.isArray(part) && !part.length)
  return isOperand ? [part] : Object.values(part).flatMap(operandsOf)
}

function isUnfilled(tests: unknown): boolean {
  const operands = operandsOf(tests)
  return operands.length > 0 && operands.every((operand) => operand === undefined)
}

/** Returns an input whose filter has no `some` or `none` in which all tests are undefined. */
export function withoutEmptyFields<Input>(input: Input): Input {
  const { filter } = Object(input)
  let hasDropped = false
  function drop(name: string, value: unknown): unknown {
    if ((name !== 'some' && name !== 'none') || !isUnfilled(value)) return bigintAsText(name, value)
    hasDropped = true
    return undefined
  }
  try {
    const text = JSON.stringify(filter, drop)
    return hasDropped ? { ...input, filter: JSON.parse(text) } : input
  } catch {
    // Whoever sends the input reports that it is not JSON.
    return input
  }
}
