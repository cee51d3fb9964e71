/**
 * When the server last confirmed a user's access to a document. The time holds for all copies of
 * that document. It is in `localStorage`, so that it is known before a copy is opened.
 */
import { kept } from '../../local/disk.js'
import { checksum } from '../../util/checksum.js'
import { deviceStorage } from '../../util/platform.js'
import type { Copy } from './copies.js'

export const DAY_MS = 86_400_000
const OFFLINE_DAYS = 30
/** A confirmation that follows another within this time is not stored. */
export const PRECISION_MS = 60_000

export const confirmationsOf = (prefix: string) => `${prefix}\nconfirmed `

/** The key may outlast the copies, so it does not show the document's name. */
const keyOf = ({ prefix, name }: Copy) => confirmationsOf(prefix) + checksum(name).toString(36)

/** A time in the future counts as an old one, so that a wrong clock does not lift the limit. */
export const ageOf = (time: number) => Math.abs(Date.now() - time)

/** Whether a confirmation is too old for a page to get the stored content. */
export const hasLapsed = (time = 0) => ageOf(time) >= OFFLINE_DAYS * DAY_MS

export function noteConfirmation(copy: Copy): void {
  kept(keyOf(copy), String(Date.now()))
}

/** Returns the time, or 0 if none can be stored. A document without one gets the present time. */
export function lastConfirmation(copy: Copy): number {
  try {
    if (!deviceStorage().getItem(keyOf(copy))) noteConfirmation(copy)
    return Number(deviceStorage().getItem(keyOf(copy))) || 0
  } catch {
    return 0
  }
}

export function warnOfWithheld(kind: 'stored' | 'set-aside', { name }: Copy): void {
  console.warn(
    `tidewire: the ${kind} copy of ${name} is withheld, because the server has not confirmed access for ` +
      `${OFFLINE_DAYS} days. It loads when access is confirmed. Pass persist: true for unlimited offline use.`,
  )
}
