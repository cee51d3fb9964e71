// Finds text that would be lost with its element. Unlike the refresher's pause, it does not depend
// on the focus, and a submission counts only if it is known to have succeeded.
import { toJson } from '../../refetch/answers.js'

const FIELD = 'input,textarea,[contenteditable]:not([contenteditable=false])'

/** The fields in which the user has typed, each with the element that holds it in the document. */
const edited = new Map<HTMLElement, Node>()

/** Begins to watch the page's user. Further calls have no effect. */
export function watchTyping(): void {
  // Editors cancel these events, and then send no `input`.
  for (const type of ['beforeinput', 'paste']) globalThis.document?.addEventListener(type, note, true)
}

/** Reports whether a part of the page has typed text that the server may not have. */
export function hasUnsentText(root: Document | Element): boolean {
  // The text of a filter is in the address, and so outlasts a reload.
  const kept = ['', ...new URLSearchParams(location.search).values()]
  const isUnsent = (field: HTMLElement) => field.isConnected && !kept.includes(textOf(field))
  if ([...edited].some(([field, holder]) => root.contains(holder) && isUnsent(field))) return true
  // An editor in a frame sends no events to the page.
  const bodies = [...root.querySelectorAll('iframe')].map((frame) => frame.contentDocument?.body)
  return bodies.some((body) => body?.isContentEditable && isUnsent(body))
}

/** Forgets the fields whose text is in the data of a successful write. */
export function noteSent(data: unknown): void {
  const json = toJson(data instanceof FormData ? [...data.values()] : data) ?? ''
  for (const field of edited.keys()) {
    if (json.includes(JSON.stringify(textOf(field)))) edited.delete(field)
  }
}

function note(event: Event): void {
  for (const field of edited.keys()) {
    if (!field.isConnected) edited.delete(field)
  }
  const field = (event.composedPath()[0] as Partial<Element>).closest?.<HTMLElement>(FIELD)
  if (field) edited.set(field, event.target as Node)
}

const textOf = (field: HTMLElement): string => (field as Partial<HTMLInputElement>).value ?? field.textContent.trim()
