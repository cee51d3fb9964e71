import { Deferred } from '../mutation/writing.js'

let count = 0

/** The promises of a write made in this tab. */
export class Ticket {
  _key = ''
  /** It is greater for a later write. */
  readonly _number = ++count
  /** The connection's `_person` when the write was made. */
  readonly _person: object
  readonly _accepted = new Deferred()
  readonly _settled = new Deferred<void>()
  _applied = false
  #successor: Ticket | undefined

  constructor(person: object) {
    this._person = person
  }

  /** The key of this write, or of the one that replaced it under `merge: 'last'`. */
  get _currentKey(): string {
    let ticket: Ticket = this
    while (ticket.#successor) ticket = ticket.#successor
    return ticket._key
  }

  _fail(error: unknown): void {
    this._accepted._reject(error)
    this._settled._reject(error)
  }

  /** Ends with the write that replaces this one. */
  _follow(successor: Ticket): void {
    this.#successor = successor
    this._accepted._resolve(successor._accepted._promise)
    this._settled._resolve(successor._settled._promise)
  }
}
