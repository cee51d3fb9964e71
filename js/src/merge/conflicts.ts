// Says what the server has changed in a form that keeps its old version.
import type { Copy } from './copy.js'
import { isOwnValue } from './edits.js'
import { defaultValue, EDITOR, type Field, fieldsIn, HIDDEN, nameOf, optionsOf, TEXT, TICK, textOf } from './fields.js'
import { groupBy, type Heirs, isKey } from './identity.js'
import { markupOf } from './nodes.js'

/** The notice never names these fields. */
const UNNAMED = `${HIDDEN},[type=password],[hidden],[disabled],:not([name]),[type=radio]:not([checked])`
/** These fields may have a time or a token, which differs in every response. */
const MAY_VARY = `${TEXT},${HIDDEN}`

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
  /** The form in the page, or what takes the place of one. */
  readonly live: Element
  /** Whether somebody else has changed it. */
  readonly isBehind: boolean
  /** Whether it has a new text that only another response can tell from a clock's. */
  readonly isUnsure: boolean
  readonly conflicts: readonly Conflict[]
}

/** The old and the new version of a field whose value has changed. */
type Change = readonly [old: Field, next: Field]

/** Compares the forms that keep their old version with a series of responses. */
export class HeldForms {
  readonly #copy: Copy
  /** The names of the texts that two responses in a row have agreed on. */
  readonly #steady = new Set<string>()

  constructor(copy: Copy) {
    this.#copy = copy
  }

  /** Learns which texts do not differ in every response, as the present time or a token does. */
  noteResponse(previous: Element, next: Element): void {
    const before = textsByName(previous)
    for (const [name, fields] of textsByName(next)) {
      if (valuesOf(fields) === valuesOf(before.get(name))) this.#steady.add(name)
    }
  }

  /** Returns how held elements of the copy differ from their heirs, unless only in tokens. */
  differences(held: readonly Element[], heirs: Heirs): Difference[] {
    return held.flatMap((old) => {
      const next = heirs.of(old)
      return (next && this.#differenceOf(old, next)) ?? []
    })
  }

  #differenceOf(old: Element, next: Element): Difference | undefined {
    const live = this.#copy.twinOf(old)
    const changes = changedFields(old, next)
    const isOwn = ([before, field]: Change) => isOwnValue(this.#copy.twinOf(before), defaultValue(field))
    // An editor may show the text of a hidden field. After an own write, that is a new version.
    const countsHidden = !changes.some(isOwn) && live.querySelector(EDITOR) !== null
    const foreign = changes.filter((change) => !isOwn(change) && (countsHidden || !change[1].matches(HIDDEN)))
    if (!foreign.length && markupOf(old) === markupOf(next)) return undefined

    const certain = foreign.filter(([, field]) => !field.matches(MAY_VARY) || this.#steady.has(field.name ?? ''))
    // If `lines-2-id` has changed, then `lines-2-quantity` belongs to another record.
    const shifted = changes.filter(([, field]) => isKey(field)).map(([, { name }]) => name.replace(/\D*$/, ''))
    const isNamed = ([, field]: Change) => !field.matches(UNNAMED) && !shifted.some((row) => field.name.startsWith(row))
    return {
      live,
      isBehind: hasNewSurroundings(old, next, live) || certain.length > 0 || hasNewChoices(old, next, live),
      isUnsure: certain.length < foreign.length,
      conflicts: certain.filter(isNamed).map(([before, field]) => conflictOf(this.#copy.twinOf(before), field)),
    }
  }
}

const textsByName = (root: Element) =>
  groupBy(fieldsIn(root), (field) => (field.matches(MAY_VARY) ? (field.name ?? '') : undefined))
const valuesOf = (fields: readonly Field[] = []) => JSON.stringify(fields.map(defaultValue))

/** Returns the fields whose values have changed. Fields go by name and order. */
function changedFields(old: Element, next: Element): Change[] {
  const queues = groupBy(fieldsIn(old).reverse(), (field) => nameOf(field) ?? '')
  return fieldsIn(next).flatMap((field) => {
    const before = queues.get(nameOf(field) ?? '')?.pop()
    return before && defaultValue(before) !== defaultValue(field) ? [[before, field] as const] : []
  })
}

const withoutValues = (element: Element): string =>
  markupOf(element).replace(/ (?:value|checked)="[^"]*"|<option[^>]*>[^<]*<\/option>\s*|(<textarea[^>]*>)[^<]*/g, '$1')

/**
 * Reports whether a form has other markup around its values, unless a script has made the same
 * change, as for "Saved at 9:41". A response does not say whose write has caused a change.
 */
function hasNewSurroundings(old: Element, next: Element, live: Element): boolean {
  const served = withoutValues(next)
  // These attributes only show that htmx has seen an element.
  const shown = withoutValues(live).replace(/ class=""| data-htmx-powered="\w*"/g, '')
  return served !== withoutValues(old) && served !== shown
}

/** Reports whether a form has other options, unless a script has made the same change. */
function hasNewChoices(old: Element, next: Element, live: Element): boolean {
  const choicesOf = (form: Element) => optionsOf(form).map(textOf).sort().join()
  return choicesOf(next) !== choicesOf(old) && choicesOf(next) !== choicesOf(live)
}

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
