// The one notice of a page, which offers a refresh where a merge could do harm.
import type { Conflict } from '../merge/conflicts.js'
import { onEdit } from '../merge/edits.js'
import { createTimer } from '../util/timer.js'
import { Box, type Content } from './box.js'
import { type Reason, textsIn } from './texts.js'

/** The notice names this many fields, with this many characters of each value. */
const FIELDS = 3
const VALUE_LENGTH = 80
/** A void click leaves the page current, so its notice goes by itself. */
const MOVED_MS = 5000

/** What the user is told. */
export interface Offer {
  readonly reason: Reason
  readonly conflicts?: readonly Conflict[]
}

/** Returns the offer for a page that lacks a change. */
export const offerFor = (conflicts: readonly Conflict[]): Offer => ({
  reason: conflicts.length ? 'field' : 'changed',
  conflicts,
})

/** Returns a text that is equal for offers that say the same. */
export const keyOf = (offer: Offer | undefined): string =>
  offer ? JSON.stringify([offer.reason, fieldsOf(offer)]) : ''

const fieldsOf = ({ conflicts = [] }: Offer) => conflicts.map(({ name, label, value }) => ({ name, label, value }))

/** Shows how a page is behind, and why a click has had no effect. */
export class Notice {
  readonly #hasEdits: () => boolean
  readonly #timer = createTimer()
  #offered = ''
  /** What the standing offer says, unless the user has closed it or a listener shows it. */
  #standing: Content | undefined
  #box: Box | undefined

  /** `hasEdits` reports whether a reload could lose input. */
  constructor(hasEdits: () => boolean) {
    this.#hasEdits = hasEdits
    onEdit(() => this.#box?.update())
  }

  /** Shows what the page lacks, once for each offer. Without an offer, the page is current. */
  offer(offer: Offer | undefined): void {
    if (keyOf(offer) === this.#offered) return
    this.#offered = keyOf(offer)
    this.#standing = offer && this.#contentOf(offer, false)
    this.#draw(this.#standing)
  }

  /** Says why a click has had no effect. */
  explain(offer: Offer): void {
    this.#draw(this.#contentOf(offer, true))
    if (offer.reason === 'moved') this.#timer._set(MOVED_MS, () => this.#draw(this.#standing))
  }

  /** Removes the notice, because the browser shows another page. */
  clear(): void {
    this.offer(undefined)
    this.#draw(undefined)
  }

  /** Returns what to show, unless a listener cancels the event. A listener may change the texts. */
  #contentOf(offer: Offer, isUrgent: boolean): Content | undefined {
    const standard = textsIn(document.documentElement.lang)
    const standardLabel = () => (this.#hasEdits() ? standard.discard : standard.refresh)
    const fields = fieldsOf(offer)
    const lines = fields.slice(0, FIELDS).map(({ label, value }) => (value ? `${label}: ${shorten(value)}` : label))
    if (fields.length > FIELDS) lines.push('…')
    const label = standardLabel()
    const texts = { message: [standard[offer.reason], ...lines].join('\n'), refresh: label, close: standard.close }
    const detail = { reason: offer.reason, fields, hasEdits: this.#hasEdits(), texts }
    if (!document.dispatchEvent(new CustomEvent('tidewire:outdated', { detail, cancelable: true }))) return undefined
    const { message, refresh, close } = detail.texts
    return { message, isUrgent, refreshLabel: refresh === label ? standardLabel : () => refresh, closeLabel: close }
  }

  #draw(content: Content | undefined): void {
    this.#timer._clear()
    this.#box?.remove()
    this.#box = content && new Box(content, () => this.#close())
  }

  #close(): void {
    this.#standing = undefined
    this.#draw(undefined)
  }
}

function shorten(value: string): string {
  const line = value.replace(/\s+/g, ' ')
  return line.length > VALUE_LENGTH ? `${line.slice(0, VALUE_LENGTH)}…` : line
}
