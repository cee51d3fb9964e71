// Finds text that the user has typed and not sent. Forms often copy a query's data into their
// fields, so a refetch would overwrite it.
//
// A field's value is noted just before its first edit, and compared when a refetch is due. Events
// alone cannot tell: an application clears a field without any, and editors cancel theirs.
import { toJson } from './answers.js'

/** This attribute, on a field or around it, lets the page refetch while the user types there. */
export const NO_PAUSE = 'data-tidewire-no-pause'

const EXEMPT_AREA = `[${NO_PAUSE}],search,[role=search]`
const SEARCH_FIELD =
  '[type=search],[role=searchbox],[inputmode=search],[enterkeyhint=search],[name=q],[name=search],' +
  '[placeholder^="search" i],[placeholder^="filter" i],[aria-label^="search" i]'

interface Draft {
  /** The value before the first edit. */
  readonly before: string
  /** Whether the last edit has deleted text. If not, an empty field was cleared after sending. */
  readonly isDeleting: boolean
}

/** The fields of a page that its user has edited. Without a document, there are none. */
export class Drafts {
  readonly #drafts = new Map<HTMLElement, Draft>()

  constructor() {
    const listen = (type: string, listener: (event: Event) => void) =>
      globalThis.document?.addEventListener(type, listener, true)
    for (const type of ['keydown', 'beforeinput', 'paste', 'cut', 'drop']) listen(type, (event) => this.#edit(event))
    listen('submit', ({ target }) => this.#forget((field) => formOf(field) === target))
  }

  /**
   * Reports whether a refetch has to wait, because the focus is in a form or an editor with unsent
   * text. Otherwise it forgets all edits, since the refetch may replace any value.
   */
  holdRefetch(): boolean {
    for (const [field, { before, isDeleting }] of this.#drafts) {
      const value = textOf(field)
      const isUnsent = value !== before && (value !== '' || isDeleting)
      const { activeElement } = field.getRootNode() as Document
      if (isUnsent && formOf(field).contains(activeElement ?? null)) return true
    }
    this.#drafts.clear()
    return false
  }

  /** Forgets the edits of the fields whose text is in the input of a successful write. */
  sent(input: unknown): void {
    if (!this.#drafts.size) return
    const json = toJson(input) ?? ''
    const isSent = (text: string) => json.includes(JSON.stringify(text))
    this.#forget((field) => isSent(textOf(field)) || isSent(textOf(field).trim()))
  }

  #edit(event: Event): void {
    const target = event.composedPath()[0] as HTMLElement
    const field = target.closest?.<HTMLElement>('input,textarea,[contenteditable]:not([contenteditable=false])')
    if (!field || field.matches(SEARCH_FIELD) || field.closest(EXEMPT_AREA)) return
    this.#forget(({ isConnected }) => !isConnected)
    const { inputType, key } = event as Partial<InputEvent & KeyboardEvent>
    const { before = textOf(field), isDeleting = false } = this.#drafts.get(field) ?? {}
    // A key such as Shift leaves a field as the user has emptied it.
    const staysEmpty = isDeleting && event.type === 'keydown' && textOf(field) === ''
    const deletes = /^(delete|backspace|cut)/i.test(inputType ?? key ?? event.type)
    this.#drafts.set(field, { before, isDeleting: deletes || staysEmpty })
  }

  #forget(isDone: (field: HTMLElement) => boolean): void {
    for (const field of this.#drafts.keys()) {
      if (isDone(field)) this.#drafts.delete(field)
    }
  }
}

const textOf = (field: HTMLElement): string => (field as Partial<HTMLInputElement>).value ?? field.textContent ?? ''

/** Returns the form of a field, or the field itself if it has none. */
const formOf = (field: HTMLElement): Element => field.closest('form') ?? field
