// Says what the server has changed in a form that keeps its old version.
import type { Copy } from './copy.js'
import { isOwnValue } from './edits.js'
import { defaultValue, type Field, fieldsIn, HIDDEN, nameOf, optionsOf, TEXT, TICK, textOf } from './fields.js'
import { groupBy, isKey } from './identity.js'
import { markupOf } from './nodes.js'

/** The notice never names these fields. */
const UNNAMED = '[type=password],[hidden],[disabled],:not([name])'

/** A visible field whose stored value has changed under the user's form. */
export interface Conflict {
  /** The field in the page. */
  readonly field: Element
  readonly name: string
  readonly label: string
  /** The new value, as the field would show it. It is empty if the page does not show the field. */
  readonly value: string
}

/** How a held form differs from its new version. */
export interface Difference {
  /** Whether somebody else has changed it. */
  readonly isBehind: boolean
  /** Whether it has a new text that only another response can tell from a clock's. */
  readonly isUnsure: boolean
  readonly conflicts: readonly Conflict[]
}

/** Finds the texts that differ in every response, such as the present time as a default. */
export class SteadyFields {
  readonly #steady = new Set<string>()

  /** Learns from two responses in a row. */
  compare(previous: Element, next: Element): void {
    const before = textsByName(previous)
    for (const [name, fields] of textsByName(next)) {
      if (valuesOf(fields) === valuesOf(before.get(name))) this.#steady.add(name)
    }
  }

  has(field: Field): boolean {
    return !field.matches(TEXT) || this.#steady.has(field.name ?? '')
  }
}

const textsByName = (root: Element) =>
  groupBy(fieldsIn(root), (field) => (field.matches(TEXT) ? (field.name ?? '') : undefined))
const valuesOf = (fields: readonly Field[] = []) => JSON.stringify(fields.map(defaultValue))

/** Compares a held element of the copy with its new version. */
export function differenceOf(old: Element, next: Element, copy: Copy, steady: SteadyFields): Difference {
  const changes = changedFields(old, next)
  const visible = changes.filter(([, field]) => !field.matches(HIDDEN))
  const foreign = visible.filter(([before, field]) => !isOwnValue(copy.twinOf(before), defaultValue(field)))
  const certain = foreign.filter(([, field]) => steady.has(field))
  // If `lines-2-id` has changed, then `lines-2-quantity` belongs to another record.
  const shifted = changes.filter(([, field]) => isKey(field)).map(([, { name }]) => name.replace(/\D*$/, ''))
  const isNamed = (field: Field) =>
    !field.matches(`${UNNAMED},[type=radio]:not([checked])`) && !shifted.some((row) => field.name.startsWith(row))
  // The page's own write also explains a new text beside the fields, such as the time of the save.
  const hasOwnWrite = foreign.length < visible.length
  return {
    isBehind: certain.length > 0 || (!hasOwnWrite && withoutValues(old) !== withoutValues(next)),
    isUnsure: certain.length < foreign.length,
    conflicts: certain
      .filter(([, field]) => isNamed(field))
      .map(([before, field]) => conflictOf(copy.twinOf(before), field)),
  }
}

/** Returns both versions of each field whose value has changed. Fields go by name and order. */
function changedFields(old: Element, next: Element): (readonly [Field, Field])[] {
  const queues = groupBy(fieldsIn(old).reverse(), (field) => nameOf(field) ?? '')
  return fieldsIn(next).flatMap((field) => {
    const before = queues.get(nameOf(field) ?? '')?.pop()
    return before && defaultValue(before) !== defaultValue(field) ? [[before, field] as const] : []
  })
}

const withoutValues = (element: Element): string =>
  markupOf(element).replace(/ (?:value|checked|selected)="[^"]*"|(<textarea[^>]*>)[^<]*/g, '$1')

function conflictOf(live: Element, field: Field): Conflict {
  return {
    field: live,
    name: field.name,
    label: labelOf(field),
    value: live.checkVisibility() ? shownValue(field) : '',
  }
}

function labelOf(field: Field): string {
  const cell = field.closest('td')
  const heading = cell?.closest('table')?.querySelector('thead tr')?.children[cell.cellIndex]
  // A label may contain its field.
  const label = textOf(field.labels?.[0]).replace(textOf(field), '')
  return label.replace(/[:\s]+$/, '') || field.getAttribute('aria-label') || textOf(heading) || field.name
}

function shownValue(field: Field): string {
  if (field.matches(TICK)) return field.checked ? '☑' : '☐'
  const chosen = optionsOf(field).filter(({ selected }) => selected)
  return field.matches('select') ? chosen.map(textOf).join(', ') : field.value
}
