import type { ClosedBy } from '../stream/types.js'

interface Fixture {
  readonly values: readonly unknown[]
  readonly closedBy: ClosedBy | undefined
}

interface Reader {
  readonly sid: string
  /** How many values it has. */
  offset: number
  answered: boolean
}

const EPOCH = 'test'

/** The durable streams of a stub server, by channel. An offset is a number of values. */
export class StubStreams {
  readonly #send: (frame: object) => void
  readonly #fixtures = new Map<string, Fixture>()
  readonly #readers = new Map<string, Reader>()

  constructor(send: (frame: object) => void) {
    this.#send = send
  }

  _set(channel: string, given: readonly unknown[], closedBy: ClosedBy | undefined): void {
    const values: unknown[] = JSON.parse(JSON.stringify(given))
    const before = this.#fixtures.get(channel)
    if (before?.closedBy) throw new Error(`tidewire: ${channel} is closed, and cannot change`)
    if (before && JSON.stringify(values.slice(0, before.values.length)) !== JSON.stringify(before.values)) {
      throw new Error(`tidewire: ${channel} can only grow, so its values must begin with the earlier ones`)
    }
    this.#fixtures.set(channel, { values, closedBy })
    this.#deliver(channel)
  }

  /** Closes a stream as a reader's `stop` does. */
  _stop(channel: string): void {
    const { values = [], closedBy } = this.#fixtures.get(channel) ?? {}
    if (!closedBy) this._set(channel, values, 'client')
  }

  _subscribe(channel: string, sid: string, offset: number): void {
    this.#readers.set(channel, { sid, offset, answered: false })
    this.#deliver(channel)
  }

  #deliver(channel: string): void {
    const fixture = this.#fixtures.get(channel)
    const reader = this.#readers.get(channel)
    if (!fixture || !reader) return
    const { sid, offset: after } = reader
    if (!reader.answered) this.#send({ type: 'subscribed', sid, channel, offset: after, epoch: EPOCH })
    const { values, closedBy } = fixture
    const data = values.slice(after)
    this.#send({
      type: 'message',
      channel,
      id: `${sid}-${values.length}`,
      after,
      offset: values.length,
      data,
      closedBy,
    })
    reader.answered = true
    reader.offset = values.length
  }
}
