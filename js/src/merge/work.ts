// Finds the user's work in a page, and decides whether a new version has a certain place for it.
//
// A form's fields, widgets and hidden version are right only together. So work is held whole: the
// page keeps its old version until the user has left it, or the server has all its values.
import type { FirstResponse } from './answer.js'
import type { Copy } from './copy.js'
import { editedFields, hostOf, NO_PAUSE, uneditedValue } from './edits.js'
import { currentValue, EDITOR, FIELD, type Field, fieldsIn, formOf, HIDDEN, nameOf, TEXT, TICK } from './fields.js'
import { groupBy, type Heirs, isRow, marksOf, ROW } from './identity.js'

/** A search saves nothing, so its field stands alone. */
const SEARCH = '[type=search],[role=search] *,form[method="get" i] *'

/** One comparison of a page with a new version. */
export interface Versions {
  readonly copy: Copy
  readonly next: Element
  readonly heirs: Heirs
  readonly first: FirstResponse
  /** The elements of the page whose content has come from another address. */
  readonly regions: readonly Element[]
}

/** Returns the fields of a page that have, or may have, input that the server lacks. */
export function fieldsWithInput({ copy, first }: Pick<Versions, 'copy' | 'first'>): Element[] {
  const root = copy.twinOf(copy.root)
  // A script may show the user's text in a new field, as htmx does with a rejected form.
  const added = fieldsIn(root).filter((field) => !copy.of(field) && field.matches(TEXT) && currentValue(field))
  return [...editedFields(), ...first.unconfirmedIn(root), ...added]
}

/** What a merge must not touch. */
export class Work {
  /** The elements of the copy that keep their old version. */
  readonly held = new Set<Element>()
  /** The fields whose input the server still lacks. */
  readonly unsaved = new Set<Element>()
  /** If this is false, some work has no certain place in the new version, and nothing is merged. */
  isCertain = true

  readonly #versions: Versions
  readonly #root: Element
  /** The elements of the page that must not be removed, whether they are held or not. */
  readonly #protected: Element[]
  /** The fields that name their form by an attribute, for each such form. */
  readonly #attached = groupBy(document.querySelectorAll<Field>(`:is(${FIELD})[form]`), formOf)
  #storedEntries: Set<string> | undefined

  constructor(versions: Versions) {
    const { copy, first, regions } = versions
    this.#versions = versions
    this.#root = copy.twinOf(copy.root)
    this.#protected = [...regions]
    first.confirm(this.#root, (field) => this.#isStored(field, uneditedValue(field)))

    const editors = this.#root.querySelectorAll(`form :is(${EDITOR})`)
    const fields = [...fieldsWithInput(versions), ...editors, ...focusedFields()]
    for (const group of groupBy(fields, (field) => scopeOf(hostOf(field))).values()) this.#protect(group)

    // A row may go with its open panel. Elsewhere, a panel that has no heir has only a random id.
    const panels = [...this.#root.querySelectorAll('details[open]')].filter(
      (one) => !copy.of(one)?.hasAttribute('open'),
    )
    for (const element of [...regions, ...panels]) if (!element.closest(ROW)) this.#pin(element)
  }

  /** Reports whether an element of the page has work or a region in it. */
  isIn(live: Element): boolean {
    return this.#protected.some((element) => live.contains(element))
  }

  /** Holds what is sent together with some fields of one form, unless the server has all of it. */
  #protect(fields: readonly Element[]): void {
    const { copy, heirs, first } = this.#versions
    const units = this.#unitsOf(fields.map(hostOf))
    if (units.every((unit) => this.#isSaved(unit, fields))) {
      first.confirm(this.#root, (field) => units.some((unit) => unit.contains(field)))
      return
    }
    for (const field of fields) this.unsaved.add(field)
    for (const unit of units) {
      const old = copy.of(unit)
      this.#pin(unit)
      // A field that saves itself keeps its text, and delays nothing around it.
      if (!old || unit.closest(`[${NO_PAUSE}]`)) continue
      this.held.add(old)
      this.isCertain &&= hasSameMarks(old, heirs.of(old))
    }
  }

  /** Keeps an element in the page. What the server has sent around it needs an heir for that. */
  #pin(element: Element): void {
    const { copy, heirs } = this.#versions
    let known = element
    while (!copy.of(known)) known = known.parentElement as Element
    this.#protected.push(element)
    this.isCertain &&= heirs.of(copy.of(known) as Element) !== undefined
  }

  /** Returns the elements of the page that are sent together with some fields of one form. */
  #unitsOf(fields: readonly Element[]): Element[] {
    const scope = scopeOf(fields[0] as Element)
    // Of the boxes that lie outside a form, it sends only the ticked ones.
    const isSent = (one: Field) => !one.matches(TICK) || one.checked || fields.includes(one)
    const outside = this.#attached.get(scope)?.filter((one) => !scope.contains(one) && isSent(one)) ?? []
    const units = [scope, ...outside.map(recordAround)]
    return units.flatMap((unit) => {
      // A region of Blade may lie inside a form.
      if (unit.contains(this.#root)) return fieldsIn(this.#root).length ? [this.#root] : []
      // A form that a script has opened in a row belongs to that row's record.
      const row = this.#versions.copy.of(unit) ? null : unit.closest(ROW)
      if (row && this.#root.contains(row)) return [row]
      return this.#root.contains(unit) ? [unit] : []
    })
  }

  /** Reports whether the new version has all that a unit shows, so that nothing can be lost. */
  #isSaved(unit: Element, fields: readonly Element[]): boolean {
    const { copy, heirs } = this.#versions
    const [focused] = focusedFields().filter((field) => unit.contains(field))
    const old = copy.of(unit)
    const isOpaque = (field: Element) => hostOf(field) !== field || field.matches(`iframe,form :is(${EDITOR})`)
    if (fields.some(isOpaque)) return false
    // A widget may keep the user's choice in a hidden field.
    const counts = (field: Field) => !field.matches(HIDDEN) || fields.some((one) => (one as Field).name === field.name)
    if (!old) return !focused && fieldsIn(unit).every((one) => !counts(one) || this.#isStored(one, currentValue(one)))

    const next = heirs.of(old)
    const valuesIn = (element: Element) => JSON.stringify(fieldsIn(element).filter(counts).map(currentValue))
    if (!next || valuesIn(unit) !== valuesIn(next)) return false
    // The next key must reach the same field of the same record.
    const oldFocused = focused && copy.of(focused)
    return !focused || Boolean(oldFocused && heirs.of(oldFocused) && hasSameMarks(old, next))
  }

  /** Reports whether the new version has a field with the same name and a value. */
  #isStored(field: Field, value: string): boolean {
    this.#storedEntries ??= new Set(fieldsIn(this.#versions.next).map((one) => `${nameOf(one)}=${currentValue(one)}`))
    return this.#storedEntries.has(`${nameOf(field)}=${value}`)
  }
}

export const hasSameMarks = (old: Element, next: Element | undefined): boolean =>
  next !== undefined && marksOf(old).join() === marksOf(next).join()

/** Returns the field in which the user is about to type or choose, if there is one. */
function focusedFields(): Element[] {
  const host = document.activeElement
  let focused = host
  while (focused?.shadowRoot?.activeElement) focused = focused.shadowRoot.activeElement
  return host && focused?.matches(':read-write,select') ? [host] : []
}

/** Returns the form of a field, or what takes the place of one. */
function scopeOf(field: Element): Element {
  if (field.matches(SEARCH) || field.closest(`[${NO_PAUSE}]`)) return field
  return formOf(field) ?? recordAround(field)
}

/** A field without a form goes with its row, or with the nearest button that could send it. */
function recordAround(field: Element): Element {
  for (let unit = field.parentElement; unit && unit !== document.body; unit = unit.parentElement) {
    if (isRow(unit)) return unit
    if (unit.querySelector(ROW)) break
    if (unit.querySelector('button,a[href]')) return unit.closest<Element>(ROW) ?? unit
  }
  return field
}
