import { TidewireError } from '../util/error.js'
import { type ClientFrame, DEFAULT_LIMITS, type Limits } from '../protocol/frames.js'
import { checkSize } from '../util/json.js'
import { createTimer } from '../util/timer.js'

/** The part of a WebSocket that the queue needs. */
export interface Sink {
  readonly bufferedAmount: number
  send(text: string): void
}

/** A frame that waits. */
export interface Entry {
  /** It may be replaced until it is sent. */
  _text: string
  /** Of a control frame: its subscription. */
  readonly _sid?: string | undefined
  _sent?(): void
  /** While true it keeps its place, and others pass it. */
  _held?(): boolean
  /** It cannot be sent. Without this it always has a place. */
  _failed?: ((error: TidewireError) => void) | undefined
}

// Above this many bytes not yet taken by the network, waiting in the bounded queue is better than
// in the socket's.
const HIGH_WATER = 1 << 20
const HIGH_WATER_PAUSE_MS = 50

// The network squeezes frames together, so that the server may see a little more than was sent in
// the same time.
const MARGIN = 0.9

// A frame counts as another one for each of these bytes.
const BYTES_PER_FRAME = 16 << 10

/**
 * Sends frames at the rate that the server takes: a token bucket. Control frames (hello,
 * subscriptions) go first and are dropped with the connection, because the next one makes its own.
 * Messages wait for a connection in a queue of bounded length; when it is full they fail with
 * QUEUE_FULL.
 */
export function createQueue(capacity = 256) {
  let current: Sink | undefined
  let filling = false
  let takenAt = 0 // when the server has taken all that was sent, at its rate
  let control: Entry[] = []
  const timer = createTimer()

  /** Milliseconds in which the server takes so many frames. */
  const takes = (frames: number) => (frames * 1000) / (self._limits.framesPerSecond * MARGIN)

  /** How many frames it takes at once. */
  const burst = () => Math.max(1, self._limits.frameBurst * MARGIN)

  function flush(): void {
    while (current && !filling && !timer._on) {
      const lane = control.length > 0 ? control : self._messages
      const at = lane.findIndex((entry) => !entry._held?.())
      const entry = lane[at]
      if (!entry) return
      const wait = current.bufferedAmount > HIGH_WATER ? HIGH_WATER_PAUSE_MS : Math.ceil(takenAt - performance.now() - takes(burst() - 1))
      if (wait > 0) {
        timer._set(wait, flush)
        return
      }
      lane.splice(at, 1)
      send(current, entry)
    }
  }

  function send(sink: Sink, entry: Entry): void {
    try {
      const frames = 1 + Math.floor(checkSize(entry._text, self._limits.frameBytes, 'FRAME_TOO_BIG') / BYTES_PER_FRAME)
      takenAt = Math.max(takenAt, performance.now()) + takes(frames)
    } catch (error) {
      entry._failed?.(error as TidewireError)
      return
    }
    sink.send(entry._text)
    entry._sent?.()
  }

  const self = {
    /** What the server takes. */
    _limits: DEFAULT_LIMITS,

    /** The messages that wait, in order. Who has put them in takes them out again. */
    _messages: [] as Entry[],

    /** Sends what is no longer held. */
    _flush: flush,

    /** Starts to send: first the control frames that fill queues, then the messages that waited. */
    _open(sink: Sink, limits?: Partial<Limits>, fill = () => {}): void {
      current = sink
      self._limits = { ...DEFAULT_LIMITS, ...limits }
      takenAt = performance.now() + takes(1) // the first hello
      filling = true
      fill()
      filling = false
      flush()
    },

    /** The connection is gone: what the next one makes anew is dropped, messages stay. */
    _lost(): void {
      current = undefined
      control = []
      timer._clear()
    },

    /**
     * Queues a control frame, or its text. Without a connection it is dropped; one that is too
     * large fails.
     */
    _control(frame: ClientFrame | string, _failed?: (error: TidewireError) => void): Entry {
      const entry = { _text: typeof frame === 'string' ? frame : JSON.stringify(frame), _sid: (frame as { readonly sid?: string }).sid, _failed }
      if (!current) return entry
      control.push(entry)
      flush()
      return entry
    },

    /**
     * Takes back a subscribe that is still queued, with the later frames of its subscription.
     * Returns whether it did: the server then never hears of that subscription.
     */
    _withdraw(subscribe: Entry): boolean {
      const at = control.indexOf(subscribe)
      if (at >= 0) control = control.filter(({ _sid }, i) => i < at || _sid !== subscribe._sid)
      return at >= 0
    },

    /**
     * Queues a message, unless it waits already. Exactly one of sent and failed is called, unless
     * it is taken out before.
     */
    _put(entry: Entry): void {
      const { _messages: messages } = self
      if (entry._failed && messages.length >= capacity) entry._failed(new TidewireError('QUEUE_FULL', { retryAfterMs: 1000 }))
      else {
        if (!messages.includes(entry)) messages.push(entry)
        flush()
      }
    },

    /** Sends nothing for so many milliseconds: the server said that it gets too much. */
    _pause(ms: number): void {
      takenAt = performance.now() + ms + takes(burst())
      timer._set(ms, flush)
    },
  }
  return self
}

export type SendQueue = ReturnType<typeof createQueue>
