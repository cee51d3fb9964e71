import type { Context } from '../subscription/context.js'
import type { Connection } from '../connection/types.js'
import { TidewireError } from '../util/error.js'
import type { PublishedFrame, RefusedFrame } from '../protocol/frames.js'
import { abortReason } from '../util/platform.js'
import { randomId } from '../util/id.js'
import { checkSize, encodeJSON } from '../util/json.js'
import type { Entry } from '../connection/queue.js'
import { disposer } from '../util/observable.js'
import { createTimer, type Timer } from '../util/timer.js'

/** Matches half of a surrogate pair, and the character to which the server decodes it. */
const MALFORMED = /[\ud800-\udfff\ufffd]/u

export interface PublishOptions {
  /** Identifies the message to its receivers, 1 to 64 bytes. Default: one never used before. */
  readonly id?: string | undefined
  /** What the message replaces, on channels that keep the latest of each key. */
  readonly key?: string | undefined
  /** False: this connection does not get the message. Default true. */
  readonly echo?: boolean | undefined
  /**
   * Stops waiting: a message not yet sent is taken back, for one that was sent the effect is
   * unknown. From here on it is not sent.
   */
  readonly signal?: AbortSignal | undefined
}

/** What the server says of a message that it took. */
export interface Published {
  readonly id: string
  /** With `epoch`, its place in the channel's history. Absent where there is none. */
  readonly offset?: number
  readonly epoch?: string
}

const ANSWER_TIMEOUT_MS = 10_000
// The server knows a message again for two minutes. Later than this it is not sent again.
const REPEAT_MS = 90_000

interface Pending extends Entry {
  readonly _again: () => boolean
  readonly _person: object // who wrote it
  _sentAt: number | undefined // for the first time
  readonly _channel: string
  /** Runs while it is in flight. */
  readonly _timer: Timer
  _done(published: Published): void
  _failed(error: TidewireError): void
}

/**
 * Messages published and not yet confirmed.
 *
 * # Order
 * After a temporary rejection the server also rejects the channel's later messages of the same
 * `run`. The channel is held until all in flight are answered; then the rejected ones are sent
 * again, in order, with a higher run.
 */
export function createPublisher(connection: Connection) {
  const all = new Map<string, Pending>()
  let lastSession: string | undefined
  let lastRun = 0
  /** The channels with unconfirmed messages. */
  const lanes = new Map<string, { _run: number; _count: number; _held: boolean; readonly _delay: Timer }>()

  function resume(channel: string): void {
    const lane = lanes.get(channel)
    if (!lane?._held || lane._delay._on) return
    const messages = [...all.values()].filter(({ _channel }) => _channel === channel)
    if (messages.some(({ _timer }) => _timer._on)) return
    lane._held = false
    lane._run = ++lastRun
    again(messages)
    connection.queue._flush()
  }

  /** Queues what was sent once more, before all that waits. There is always room for it. */
  function again(sent: readonly Pending[]): void {
    const { queue } = connection
    queue._messages = [...new Set([...sent, ...queue._messages])]
  }

  const self = {
    /** repeats tells whether the server keeps a message once that is sent twice. */
    async _publish(channel: string, data: unknown, options: PublishOptions, repeats: () => boolean): Promise<Published> {
      const { key, echo, signal, id = randomId() } = options
      const { queue, stopped } = connection
      if (stopped) throw stopped
      if (signal?.aborted) throw abortReason(signal)
      encodeJSON(data) // JSON.stringify below would leave out what has no JSON form
      const text = JSON.stringify({ type: 'publish', channel, data, id, key, echo })
      // The server cannot say which message it refuses for its id.
      if (!checkSize(id, 64, 'DATA_INVALID') || all.has(id)) throw new TidewireError('DATA_INVALID', { cause: 'id is empty or used' })
      if (MALFORMED.test(id)) throw new TidewireError('DATA_INVALID', { cause: 'id has a malformed character' })
      connection.connectUnlessStopped()
      const lane = lanes.get(channel) ?? { _run: ++lastRun, _count: 0, _held: false, _delay: createTimer() }
      lanes.set(channel, lane)
      lane._count++
      return new Promise((resolve, reject) => {
        const done = disposer(() => {
          all.delete(id)
          queue._messages = queue._messages.filter((entry) => entry !== pending)
          pending._timer._clear()
          reject(abortReason(signal)) // if it is not settled
          if (--lane._count) return resume(channel)
          lane._delay._clear()
          lanes.delete(channel)
        }, signal)
        const pending: Pending = {
          get _text() {
            return connection.welcome?.ordered ? `${text.slice(0, -1)},"run":${lane._run}}` : text
          },
          _channel: channel,
          _held: () => lane._held,
          _again: repeats,
          _person: connection.person,
          _sentAt: undefined,
          _timer: createTimer(),
          _done(published) {
            resolve(published)
            done()
          },
          _failed(error) {
            reject(error)
            done()
          },
          _sent() {
            pending._sentAt ??= Date.now()
            pending._timer._set(ANSWER_TIMEOUT_MS, () => pending._failed(new TidewireError('ANSWER_TIMEOUT')))
          },
        }
        all.set(id, pending)
        queue._put(pending)
      })
    },

    /** Whether anything waits to be sent or for an answer. */
    _busy: () => all.size > 0,

    _done({ type: _, channel: _in, ...published }: PublishedFrame): void {
      all.get(published.id)?._done(published)
    },

    _refused(frame: RefusedFrame): void {
      const pending = all.get(frame.id as string)
      if (!pending) return
      const lane = lanes.get(pending._channel)
      // After an engine failure the message may be stored, so it is repeated only while the server
      // would deduplicate it.
      const outage = /^(HISTORY|APP)_UNAVAILABLE$/.test(frame.code) && Date.now() - (pending._sentAt ?? 0) < REPEAT_MS
      if (!lane || !(outage || frame.code === 'FRAME_RATE_LIMIT')) return pending._failed(new TidewireError(frame.code, frame))
      pending._timer._clear()
      if (!lane._held) lane._delay._set(frame.retryAfterMs ?? 1000, () => resume(pending._channel))
      lane._held = true
      // In the queue it counts towards the bound.
      again([pending])
      resume(pending._channel)
    },

    /** Another person is there: what the one before wrote is never sent. */
    _forget(): void {
      for (const pending of [...all.values()]) if (pending._person !== connection.person) pending._failed(new TidewireError('SIGNED_OUT'))
    },

    _waiting: () => all.size,

    /**
     * The connection is there: what was sent and not answered is sent again, before what waits. To
     * another session it would be another message.
     */
    _ready(session: string): void {
      const known = session === lastSession
      lastSession = session
      const sent: Pending[] = []
      for (const pending of [...all.values()]) {
        if (!pending._sentAt) continue
        if (known && Date.now() - pending._sentAt < REPEAT_MS) sent.push(pending)
        else pending._failed(new TidewireError('CONNECTION_LOST'))
      }
      again(sent)
      for (const channel of lanes.keys()) resume(channel)
    },

    /**
     * The connection is gone. What was sent may have arrived or not; what was not sent still waits.
     */
    _lost(): void {
      for (const pending of [...all.values()]) {
        pending._timer._clear()
        if (pending._sentAt && (connection.stopped || !pending._again())) pending._failed(new TidewireError('CONNECTION_LOST'))
      }
    },
  }
  return self
}

export type Publisher = ReturnType<typeof createPublisher>

/** What channels need of their client. */
export interface ChannelContext extends Context {
  readonly publisher: Publisher
  readonly stateIntervalMs: number
}
