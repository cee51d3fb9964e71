// Keeps a merge from changing what the user's hand is about to do.
import { type Field, formOf, HIDDEN } from '../merge/fields.js'
import { innerMarksOf, isRecord, kindOf, marksOf } from '../merge/identity.js'
import { cancel, on } from './events.js'
import { writesEndAt } from './writes.js'

/** While one of these is visible, the user is in a dialog or a menu. */
const OPEN =
  'dialog:modal,[aria-modal=true],[popover]:not([role=tooltip]),[aria-haspopup][aria-expanded=true],' +
  ':is(.dropdown-menu,.popover).show'
const CONTROL = 'a,button,input,select,textarea,label,summary,tr,li'
/** A hidden field with such a name changes although its record stays the same. */
const TOKEN = /token|csrf|nonce|version/i
/** A pointer that has moved within this time is on its way to something. */
const AIM_MS = 1000
/** A merge waits at most this long for such a pointer. */
const MAX_AIM_MS = 3000
/** Nobody sees a change, and then chooses to click all the same, within this time. */
const REACTION_MS = 500
/** For this long after a write, its user expects the page to change, as in a queue. */
const OWN_CHANGE_MS = 2000
/** A hand that presses a button moves the pointer by up to this many pixels. */
const TREMOR = 4

/** What a click at some point would act on. */
interface Aim {
  readonly control: Element
  /** The row, card or form around the control, if there is one. */
  readonly record: Element | undefined
  readonly marks: string
  readonly hiddenValues: string
}

/** A point to which a merge has brought another record's control. */
interface Trap {
  readonly x: number
  readonly y: number
  readonly until: number
}

/** The user's pointer, and the dialogs and menus that it has opened. */
export class Hand {
  /** The last event of a mouse or a pen inside the window. A finger has no position at rest. */
  #pointer: PointerEvent | undefined
  #movedAt = -Infinity
  #isPressed = false
  #trap: Trap | undefined
  /** Whether the present press, with its click, is void. */
  #isVoid = false

  /** `onVoid` is called in place of a void click. */
  constructor(onVoid: () => void) {
    on<PointerEvent>('pointermove pointerdown pointerup pointercancel', (event) => this.#follow(event))
    on<PointerEvent>('pointerout', ({ relatedTarget }) => {
      if (!relatedTarget) this.#pointer = undefined
    })
    // A browser cancels the pointer while its user drags something.
    on('drag dragend', ({ type }) => {
      this.#isPressed = type === 'drag'
    })
    // The press alone would give another record's field the focus.
    on<MouseEvent>('pointerdown', (event) => {
      this.#isVoid = this.#isTrapped(event)
      if (this.#isVoid) event.stopImmediatePropagation()
    })
    on<MouseEvent>('mousedown click', (event) => {
      // A click from the keyboard or from a script has no count.
      if (!this.#isVoid || !event.detail) return
      cancel(event)
      if (event.type === 'click') onVoid()
    })
  }

  /** Reports whether a merge that has waited for so long must go on waiting. */
  isBusy(waitedMs: number): boolean {
    const isAiming = performance.now() < this.#movedAt + AIM_MS && waitedMs < MAX_AIM_MS
    const isVisible = (one: Element) => one.checkVisibility({ visibilityProperty: true })
    return isAiming || this.#isPressed || [...document.querySelectorAll(OPEN)].some(isVisible)
  }

  /** Runs a visible merge. If it puts another record under the pointer, a quick click is void. */
  shield(merge: () => void): void {
    const pointer = this.#pointer
    const hovered = pointer && elementAt(pointer)
    const before = hovered && aimAt(hovered)
    const focused = document.activeElement
    const focusedValues = hiddenValuesOf(focused)
    merge()
    // Enter would act on another record.
    if (hiddenValuesOf(focused) !== focusedValues) (focused as HTMLElement).blur()
    // A browser sends no event to an element that has gone, so its tooltip would stay for good.
    if (hovered && !hovered.isConnected) {
      for (const type of ['mouseout', 'mouseleave']) hovered.dispatchEvent(new MouseEvent(type, { bubbles: true }))
    }
    const after = before && aimAt(elementAt(pointer))
    if (after && isOtherRecord(before, after)) {
      this.#trap = { x: pointer.clientX, y: pointer.clientY, until: performance.now() + REACTION_MS }
    }
  }

  #follow(event: PointerEvent): void {
    // A browser may report a resting pointer again when the page has changed under it.
    const hasMoved = event.clientX !== this.#pointer?.clientX || event.clientY !== this.#pointer.clientY
    if (hasMoved && event.type === 'pointermove') this.#movedAt = performance.now()
    this.#isPressed = event.buttons !== 0
    this.#pointer = event.pointerType === 'touch' ? undefined : event
  }

  #isTrapped({ clientX, clientY }: MouseEvent): boolean {
    const now = performance.now()
    if (!this.#trap || now >= this.#trap.until || now < writesEndAt() + OWN_CHANGE_MS) return false
    return Math.hypot(clientX - this.#trap.x, clientY - this.#trap.y) <= TREMOR
  }
}

const elementAt = ({ clientX, clientY }: PointerEvent) => document.elementFromPoint(clientX, clientY)

function aimAt(element: Element | null): Aim | undefined {
  const control = element?.closest(CONTROL)
  if (!control) return undefined
  let around: Element | null = control
  while (around && !isRecord(around)) around = around.parentElement
  const record = around ?? formOf(control) ?? undefined
  const marks = (record ? innerMarksOf(record) : marksOf(control)).join()
  return { control, record, marks, hiddenValues: hiddenValuesOf(control) }
}

/** Returns the hidden values that a button sends. Any may name a record, as `task=5` does. */
function hiddenValuesOf(control: Element | null): string {
  const form = control?.matches('button,[type=submit]') ? formOf(control) : null
  const fields = [...(form?.querySelectorAll<Field>(HIDDEN) ?? [])]
  return fields.flatMap(({ name, value }) => (TOKEN.test(name) ? [] : value)).join()
}

function isOtherRecord(before: Aim, after: Aim): boolean {
  const sendsSame = after.hiddenValues === before.hiddenValues
  if (after.control === before.control) return !sendsSame
  // A row is also replaced for a new status, and its controls then act as they did.
  if (sendsSame && after.marks !== '' && after.marks === before.marks) return false
  if (after.record === before.record && after.record?.hasAttribute('id')) return false
  // The one card of a queue has no neighbour that would show it to be a record.
  return after.record !== undefined || kindOf(after.control) === kindOf(before.control)
}
