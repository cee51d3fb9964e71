// Reads the fields of a page, and of the server's HTML.

export const FIELD = 'input,textarea,select,[contenteditable]:not([contenteditable=false])'
export const TICK = '[type=checkbox],[type=radio]'
export const HIDDEN = '[type=hidden]'
/** What these show is not the value of a field. */
export const EDITOR = '[contenteditable],iframe'
/** Among fields, the user types in these. */
export const TEXT = `:not(select,${TICK},${HIDDEN},[type=submit],[type=button])`

/** Any field. A `select` and an editor lack some of these members. */
export type Field = HTMLInputElement

export const textOf = (node: Node | undefined): string => node?.textContent?.replace(/\s+/g, ' ').trim() ?? ''

/** Returns the fields in an element, which may itself be one. */
export function fieldsIn(root: Element): Field[] {
  return root.matches(FIELD) ? [root as Field] : [...root.querySelectorAll<Field>(FIELD)]
}

/** Returns the form of a field or a button, which may lie outside it. */
export const formOf = (element: Element): Element | null => (element as Field).form ?? element.closest('form')

/** Returns the present value of a field as one text. */
export function currentValue(field: Element): string {
  const { checked, value, textContent } = field as Field
  if (field.matches('select')) return valuesOf(optionsOf(field).filter(({ selected }) => selected))
  return field.matches(TICK) ? String(checked) : (value ?? textContent.trim())
}

/** Returns the value that a field's markup gives it, in the format of {@link currentValue}. */
export function defaultValue(field: Element): string {
  const { defaultChecked, defaultValue, textContent, multiple } = field as Field
  if (!field.matches('select'))
    return field.matches(TICK) ? String(defaultChecked) : (defaultValue ?? textContent.trim())
  const options = optionsOf(field)
  const chosen = options.filter((option) => option.hasAttribute('selected'))
  // Without a default, a list shows its first option.
  return valuesOf(chosen.length || multiple ? chosen : options.slice(0, 1))
}

export const optionsOf = (field: Element): HTMLOptionElement[] => [...field.querySelectorAll('option')]
export const valuesOf = (options: readonly HTMLOptionElement[]): string => options.map(({ value }) => value).join()

/** Returns what identifies a field in its form. The boxes of one group share a name. */
export function nameOf(field: Field): string {
  return field.matches(TICK) ? `${field.name}=${field.value}` : field.name
}
