// Holds the first submission of a form that would overwrite somebody else's change. That is a
// warning and no lock: the second one goes through.
import type { Conflict } from '../merge/conflicts.js'
import { formOf } from '../merge/fields.js'
import { keyOf, type Offer } from '../notice/notice.js'
import { cancel, on } from './events.js'

/** With these, htmx sends the form around a button, and there is no `submit` event. */
const HTMX_BUTTON =
  ':is(button,[type=submit]):is([hx-post],[hx-put],[hx-patch],[data-hx-post],[data-hx-put],[data-hx-patch])'

/** Begins to watch submissions. `onHeld` is called in place of a held one. */
export function holdSubmissions(conflictsNow: () => readonly Conflict[], onHeld: (offer: Offer) => void): void {
  /** What the user has been told about each form. */
  const told = new WeakMap<Element, string>()
  /** The user's click or Enter, while the browser handles it. An autosave has neither. */
  let gesture: UIEvent | undefined

  function hold(event: Event, form: Element | null, cause: UIEvent): void {
    const conflicts = conflictsNow().filter(({ field }) => formOf(field) === form)
    if (!form || !conflicts.length) return
    const offer: Offer = { reason: 'held', conflicts }
    // The second click of a double click comes before the user has read anything.
    if (told.get(form) === keyOf(offer) && cause.detail < 2) return
    told.set(form, keyOf(offer))
    cancel(event)
    onHeld(offer)
  }

  on<UIEvent>('click keypress', (event) => {
    const isOtherKey = event instanceof KeyboardEvent && event.key !== 'Enter'
    if (!event.isTrusted || isOtherKey) return
    gesture = event
    setTimeout(() => {
      gesture = undefined
    })
    const button = event.type === 'click' && (event.target as Element).closest?.(HTMX_BUTTON)
    if (button) hold(event, formOf(button), event)
  })

  on<SubmitEvent>('submit', (event) => {
    if (!gesture) return
    // Enter clicks the form's first button, if it has one. A click on a box may start an autosave.
    const source = gesture.target as Element
    const isByUser = gesture.type === 'click' ? event.submitter?.contains(source) : source.matches('input')
    if (isByUser) hold(event, event.target as Element, gesture)
  })
}
