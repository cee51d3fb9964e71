// Finds the forms that the user has changed.
//
// A form's values are noted when the user first turns to it. Comparing with those, and not with the
// defaults, ignores what scripts have filled in at load, and sees what a date picker sets later
// without any event.

const CONTROL = 'input,textarea,select,[contenteditable]'

/** The values of a form, or of a field outside any, from before its edits. */
const before = new Map<Element, string>()
let isListening = false

/** Begins to watch the page's user. */
export function watchEdits(): void {
  if (isListening) return
  isListening = true
  for (const type of ['pointerdown', 'keydown', 'focusin', 'beforeinput', 'input']) {
    addEventListener(type, note, true)
  }
  // An editor in a frame sends no events, so its form counts as changed from then on.
  addEventListener('blur', () => {
    const form = document.activeElement?.closest('iframe')?.closest('form')
    if (form) before.set(form, 'unknown')
  })
}

/** Returns the forms, and the fields outside any, whose values the user has changed. */
export function editedScopes(): Element[] {
  for (const scope of before.keys()) if (!scope.isConnected) before.delete(scope)
  return [...before].filter(([scope, values]) => valuesOf(scope) !== values).map(([scope]) => scope)
}

/**
 * Takes the present values of all other scopes for unchanged ones, since the server has set them.
 */
export function acceptValues(edited: readonly Element[]): void {
  for (const scope of before.keys()) if (!edited.includes(scope)) before.set(scope, valuesOf(scope))
}

function note({ target, type }: Event): void {
  // A field that saves itself has this attribute.
  if (!(target instanceof Element) || target.closest('[data-tidewire-no-pause]')) return
  const scope = (target as Partial<HTMLInputElement>).form ?? target.closest('form') ?? target.closest(CONTROL)
  // An input that nothing has announced, as from autofill, has already changed its field.
  if (scope && !before.has(scope)) before.set(scope, valuesOf(scope, type === 'input' ? target : undefined))
}

/** Returns all values of a scope as one text, with the default in place of one control's value. */
function valuesOf(scope: Element, reset?: Element): string {
  const id = scope.getAttribute('id')
  const outside = id ? document.querySelectorAll(`[form="${CSS.escape(id)}"]`) : []
  const controls = [scope, ...scope.querySelectorAll(CONTROL), ...outside].filter((one) => one.matches(CONTROL))
  return JSON.stringify(controls.map((control) => readControl(control, control === reset)))
}

function readControl(control: Element, asDefault: boolean): unknown {
  if (control instanceof HTMLSelectElement) {
    const chosen = [...control.options].filter((option) => (asDefault ? option.defaultSelected : option.selected))
    // Without a default, a list shows its first option.
    return (chosen.length || control.multiple ? chosen : [control.options[0]]).map((option) => option?.value)
  }
  const { type, checked, defaultChecked, value, defaultValue, textContent } = control as HTMLInputElement
  if (type === 'checkbox' || type === 'radio') return asDefault ? defaultChecked : checked
  return (asDefault ? defaultValue : value) ?? textContent
}
