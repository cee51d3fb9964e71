// Protects what only the page's first response had.
//
// A page that follows a redirect, a submission or the history is an *answer*. It can show more than
// the database has: a message, a new key, or a rejected form with its user's text. A second
// response lacks all that, although nothing has changed.
import { uneditedValue } from './edits.js'
import { defaultValue, type Field, fieldsIn, formOf, HIDDEN, optionsOf, TEXT, textOf } from './fields.js'
import { FLASH, isRow, kindOf, marksOf, ROW } from './identity.js'

/** The write before a redirect signals the next page, which then refreshes within this time. */
const EARLY_MS = 3000
const CONTROL = 'a,form,select,[type=submit],:is(input,textarea):not([readonly])'

/** What has brought a page. After a `reload`, a browser may restore the values of its fields. */
export type Origin = 'request' | 'answer' | 'reload'

/**
 * Why an element stays although the server no longer sends it:
 *
 * - `message`: it is very likely a message, so the page is current.
 * - `unknown`: it may have been shown only once, or be out of date.
 */
export type Leftover = 'message' | 'unknown'

/** Returns what has brought the document. */
export function originOfLoad(): Origin {
  const [load] = performance.getEntriesByType('navigation') as PerformanceNavigationTiming[]
  if (load?.redirectCount || load?.type === 'back_forward') return 'answer'
  return load?.type === 'reload' ? 'reload' : 'request'
}

/** What is known about the first response of a page. */
export class FirstResponse {
  readonly #origin: Origin
  readonly #loadedAt = performance.now()
  readonly #leftovers = new WeakMap<Element, Leftover | undefined>()
  /** Whether the second response has come early. It is undefined until then. */
  #isEarly: boolean | undefined
  #isMerged = false
  #unconfirmed: Field[] | undefined

  constructor(origin: Origin) {
    this.#origin = origin
  }

  /**
   * Notes that another response has come. Reports whether it is likely to differ from the first one
   * only by lacking a message.
   */
  followed(): boolean {
    if (this.#isEarly !== undefined) return false
    this.#isEarly = performance.now() < this.#loadedAt + EARLY_MS
    return this.#isEarly && this.#origin === 'answer'
  }

  /** Notes that a response has been merged. What vanishes afterwards has been in two of them. */
  merged(): void {
    this.#isMerged = true
  }

  /** Returns the fields whose first values may be the user's, although no event has said so. */
  unconfirmedIn(root: Element): Field[] {
    // A browser restores values only after the load.
    const mayBeOwn = (field: Field) => isRestored(field) || (this.#origin === 'answer' && isFilled(field))
    this.#unconfirmed ??= this.#origin === 'request' ? [] : fieldsIn(root).filter(mayBeOwn)
    return this.#unconfirmed.filter((field) => field.isConnected)
  }

  /** Forgets the unconfirmed fields whose values the server turns out to have. */
  confirm(root: Element, isStored: (field: Field) => boolean): void {
    this.#unconfirmed = this.unconfirmedIn(root).filter((field) => !isStored(field))
  }

  /**
   * Decides whether an element stays that a response lacks, or has emptied. `siblings` are the new
   * elements of its list, and `isReplaced` says that the list gains one.
   */
  leftoverOf(old: Element, siblings: readonly Element[], isReplaced: boolean): Leftover | undefined {
    const mayStay = !this.#isMerged && (this.#origin === 'answer' || this.#isEarly)
    if (mayStay) this.#leftovers.set(old, this.#judge(old, siblings, isReplaced))
    return this.#leftovers.get(old)
  }

  #judge(old: Element, siblings: readonly Element[], isReplaced: boolean): Leftover | undefined {
    const inner = old.querySelector(FLASH)
    const isFlash = old.closest(FLASH) || (inner && textOf(inner) === textOf(old))
    if (isFlash && textOf(old)) return 'message'
    // A record that has gone is news, and so is a control. A list of recovery codes is neither.
    const hasRecords = isRow(old) || old.querySelector(`:is(${ROW}) :is(a,button,input)`)
    if (hasRecords || old.matches(`a,button,form,option,${HIDDEN},[type=submit]`)) return undefined
    const hasLike = siblings.some((one) => kindOf(one) === kindOf(old))
    if (hasLike && marksOf(old).length) return undefined
    // A message says something, perhaps in a field for copying, and does nothing.
    const says = textOf(old) !== '' || fieldsIn(old).length > 0
    const acts = old.closest(ROW) || old.matches(CONTROL) || old.querySelector(CONTROL)
    const mayBeCard = hasLike && old.hasAttribute('class')
    if (this.#isEarly && !isReplaced && says && !acts && !mayBeCard) return 'message'
    return this.#origin === 'answer' ? 'unknown' : undefined
  }
}

const isRestored = (field: Field): boolean => !field.matches(HIDDEN) && uneditedValue(field) !== defaultValue(field)

/** Reports whether a field has a text, or has a choice beside a field for text. */
function isFilled(field: Field): boolean {
  const value = uneditedValue(field)
  if (field.matches(TEXT)) return value !== ''
  const blank = ['false', optionsOf(field)[0]?.value]
  const isChosen = !field.matches(`${HIDDEN},[type=submit],[type=button]`) && !blank.includes(value) && value !== ''
  return isChosen && Boolean(formOf(field)?.querySelector(`textarea,input${TEXT}`))
}
