// The one record of what the user has entered. It answers three questions:
//
// | The user has                         | editedFields | hasDraft | hasUnsentInput |
// | ------------------------------------ | ------------ | -------- | -------------- |
// | typed in a field, or a shadow root   | yes          | yes      | yes            |
// | the same, and the focus has left     | yes          | no       | yes            |
// | ticked a box                         | yes          | no       | yes            |
// | typed a search, or under `NO_PAUSE`  | yes          | no       | yes            |
//
// Events alone cannot tell: a date picker sets a value without any, an application clears a field
// without any, and editors cancel theirs. So a form's values are noted when the user first turns to
// it, and compared later. That also ignores what scripts have filled in at load.
import { pageWide } from '../util/page.js'
import { currentValue, defaultValue, FIELD, fieldsIn, formOf, optionsOf, TEXT, valuesOf } from './fields.js'

/** This attribute, on a field or around it, lets the page refresh while the user types there. */
export const NO_PAUSE = 'data-tidewire-no-pause'

/** With these events, the user turns to a form. */
const TURNING = ['pointerdown', 'focusin']
/** These events come before a change of text. */
const TYPING = ['keydown', 'beforeinput', 'paste', 'cut', 'drop']
/** An autosave is this many writes ahead of the page's refreshes at most. */
const SENT_VALUES = 50

/** What is known about one field. */
interface Edit {
  /** The field, or the element of the document whose shadow root has it. */
  readonly host: Element
  /** The value from before the user's edits. */
  readonly before: string
  /** The options of a multiple choice from then. A widget may choose by moving them. */
  readonly choices: string
  /** The values that the field had when the page has written, with the latest first. */
  sent: readonly string[]
  /** Whether the user has changed this very field, and no write is known to have saved that. */
  isEntered: boolean
  /** It exists if the user has typed since the last refetch or submission. */
  draft?: Draft | undefined
}

interface Draft {
  /** The value before the first key. */
  readonly before: string
  /** Whether the last edit has deleted text. If not, an empty field was cleared after sending. */
  readonly isDeleting: boolean
}

const edits = /* @__PURE__ */ pageWide('edits', () => new Map<Element, Edit>())

/** Begins to watch the page's user. Further calls have no effect, nor has one without a page. */
export function watchEdits(): void {
  for (const type of [...TURNING, ...TYPING, 'input']) globalThis.document?.addEventListener(type, note, true)
  globalThis.document?.addEventListener('submit', endDrafts, true)
}

/** Calls a listener whenever the user may have begun, undone or left an edit. */
export function onEdit(listener: () => void): void {
  // A field has its new value, and the next one has the focus, only after the event.
  const soon = () => setTimeout(listener)
  for (const type of ['input', 'change', 'reset', 'focusout']) document.addEventListener(type, soon, true)
}

/** Returns the fields whose values have changed since the user turned to them. */
export function editedFields(): Element[] {
  forgetRemoved()
  const isEdited = (field: Element, { before, choices }: Edit) =>
    currentValue(field) !== before || choicesOf(field) !== choices
  const edited = [...edits].filter(([field, edit]) => isEdited(field, edit)).map(([field]) => field)
  return [...edited, ...framedEditors(document)]
}

/** Returns the element of the document that shows a field. */
export const hostOf = (field: Element): Element => edits.get(field)?.host ?? field

/** Returns a field's value from before the user's edits. */
export const uneditedValue = (field: Element): string => edits.get(field)?.before ?? currentValue(field)

/** Notes that the page is sending a write, which may have the value of any edited field. */
export function noteWrite(): void {
  for (const [field, edit] of edits) {
    const value = currentValue(field)
    const isNew = value !== (edit.sent[0] ?? edit.before)
    if (isNew) edit.sent = [value, ...edit.sent].slice(0, SENT_VALUES)
  }
}

/** Reports whether a value is the user's own: one that a field has now, or had at a write. */
export function isOwnValue(field: Element, value: string): boolean {
  const edit = edits.get(field)
  if (!edit) return false
  const own = value === edit.before ? edit.sent : [currentValue(field), ...edit.sent]
  // Servers trim what they store.
  return own.some((one) => one.trim() === value.trim())
}

/** Takes the present values in an element for unedited ones, apart from those of some fields. */
export function acceptValues(root: Element, except: ReadonlySet<Element>): void {
  for (const [field, { host }] of edits) {
    if (root.contains(host) && !except.has(field)) edits.set(field, newEdit(field, host))
  }
}

/**
 * Reports whether the focus is in a form or an editor with typed text that is not sent. Otherwise
 * it forgets all such text, since the refetch that then begins may replace any value.
 */
export function hasDraft(isExempt: (field: Element) => boolean): boolean {
  for (const [field, { draft }] of edits) {
    if (!draft || isExempt(field)) continue
    const value = currentValue(field)
    const isUnsent = value !== draft.before && (value !== '' || draft.isDeleting)
    const { activeElement = null } = field.getRootNode() as Partial<Document>
    if (isUnsent && (formOf(field) ?? field).contains(activeElement)) return true
  }
  for (const edit of edits.values()) edit.draft = undefined
  return false
}

/** Reports whether a part of the page has input that would be lost with it. */
export function hasUnsentInput(root: Document | Element): boolean {
  // The text of a filter is in the address, and so outlasts a reload.
  const kept = ['', ...new URLSearchParams(location.search).values()]
  const isUnsent = ([field, { host, before, isEntered }]: [Element, Edit]) =>
    isEntered && field.isConnected && root.contains(host) && ![before, ...kept].includes(currentValue(field))
  return [...edits].some(isUnsent) || framedEditors(root).length > 0
}

/** Notes that a write has succeeded. Its input has the texts that are saved. */
export function noteSaved(inputAsJson: () => string | undefined): void {
  if (!edits.size) return
  const json = inputAsJson() ?? ''
  for (const [field, edit] of edits) {
    const value = currentValue(field)
    const hasText = [value, value.trim()].some((text) => json.includes(JSON.stringify(text)))
    // The input does not say for which box or list a value stands.
    if (!hasText && field.matches(TEXT)) continue
    edit.isEntered = false
    edit.draft = undefined
  }
}

function note(event: Event): void {
  const { type, target } = event
  const [origin] = event.composedPath()
  if (!(origin instanceof Element && target instanceof Element)) return
  if (type === 'focusin') forgetRemoved()
  const field = origin.closest(FIELD)
  if (field) noteField(field, origin === target ? field : target, event)
  const form = formOf(field ?? origin) ?? formOf(target)
  // Further keys are many, and add nothing to what is known about the form.
  if (!form || (field && TYPING.includes(type))) return
  for (const other of fieldsIn(form)) {
    if (!edits.has(other)) edits.set(other, newEdit(other, document.contains(other) ? other : target))
  }
}

function noteField(field: Element, host: Element, event: Event): void {
  const { type, inputType, key } = event as InputEvent & KeyboardEvent
  // An input that nothing has announced, as from autofill, has already changed its field.
  const edit = edits.get(field) ?? newEdit(field, host, type === 'input' ? defaultValue(field) : undefined)
  edits.set(field, edit)
  edit.isEntered ||= ['input', 'beforeinput', 'paste'].includes(type)
  if (!TYPING.includes(type) || !field.matches(TEXT)) return
  const value = currentValue(field)
  // A key such as Shift leaves a field as the user has emptied it.
  const staysEmpty = Boolean(edit.draft?.isDeleting) && type === 'keydown' && value === ''
  const deletes = /^(delete|backspace|cut)/i.test(inputType ?? key ?? type)
  edit.draft = { before: edit.draft?.before ?? value, isDeleting: deletes || staysEmpty }
}

function newEdit(field: Element, host: Element, before = currentValue(field)): Edit {
  return { host, before, choices: choicesOf(field), sent: [], isEntered: false }
}

const choicesOf = (field: Element): string => (field.matches('select[multiple]') ? valuesOf(optionsOf(field)) : '')

function endDrafts({ target }: Event): void {
  for (const [field, edit] of edits) if (formOf(field) === target) edit.draft = undefined
}

function forgetRemoved(): void {
  for (const field of edits.keys()) if (!field.isConnected) edits.delete(field)
}

/** An editor in a frame sends the page no events, so any text in it counts as the user's. */
function framedEditors(root: Document | Element): Element[] {
  const hasText = (body: HTMLElement | undefined) => body?.isContentEditable && currentValue(body) !== ''
  return [...root.querySelectorAll('iframe')].filter((frame) => hasText(frame.contentDocument?.body))
}
