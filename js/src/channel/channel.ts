import type { Subscriber } from '../subscription/context.js'
import type { ChannelContext, Published, PublishOptions } from './publisher.js'
import { createMessages, type Message, type Messages, type MessagesOptions } from './messages.js'
import { TidewireError } from '../util/error.js'
import { defined } from '../util/defined.js'
import { type ChannelTypes, isName, type TypeOf } from '../definitions/definitions.js'
import type { Disposes, Unsubscribe } from '../util/dispose.js'
import { createHold, type Standing } from '../subscription/lifecycle.js'
import { createListeners, createStore, disposer, type ListenOptions, type Observable, report, type Store } from '../util/observable.js'
import type { Position, ServerFrame, SubscribedFrame } from '../protocol/frames.js'
import { createTimer } from '../util/timer.js'
import { createPresence, JOIN, MESSAGES, type Mode, OBSERVE, type Presence, type RosterHandle, type RosterState } from './presence.js'

/**
 * This connection was too slow: so many messages of the channel were dropped for it, where the
 * event stands.
 */
export interface Skipped {
  readonly channel: string
  readonly count: number
}

/**
 * Messages may be missing before the next one, and will not come: read anew what they add up to. It
 * is told after each reconnect on a channel without history, and on one with history when that no
 * longer has what this page missed.
 */
export interface Lost {
  readonly channel: string
  /** How many are missing. Absent when nobody can know. */
  readonly count?: number
}

/** The status of a channel's subscription. */
export interface ChannelState extends Standing {
  /** The initial data from the application, if the channel declares `state`. */
  readonly data?: unknown
}

/** The events of a channel. */
export interface ChannelEvents<Data = unknown> {
  message: Message<Data>
  skipped: Skipped
  lost: Lost
}

/**
 * Options of a listener for messages. `last` and `since` say where listening begins, on a channel
 * with history: they count for the first listener for messages. One that joins others begins where
 * those are.
 */
export interface MessageOptions extends ListenOptions {
  /** Begins with the newest messages that the channel has kept, at most so many. */
  readonly last?: number | undefined
  /**
   * Begins behind this position, as that of a state that a server has rendered. What is missing
   * then is `lost`. Goes before `last`.
   */
  readonly since?: Position | undefined
  /**
   * Acknowledges to the server what listener has handled: when it has returned, and the promise, if
   * it returns one, has settled. With as many unacknowledged as the channel's window (64) the
   * server counts this subscriber as slow; by default it sends the rest afterwards. Where the
   * channel has no history, a subscription that begins so is refused with HISTORY_DISABLED. It
   * lasts as long as the subscription.
   */
  readonly ack?: boolean | undefined
}

/**
 * A channel of one client: the same object for the same name. Listeners, lists and presence handles
 * hold it subscribed; all of them share one subscription, which ends shortly after the last is
 * gone.
 */
export interface Channel<T extends ChannelTypes = ChannelTypes> {
  readonly name: string
  /** Whether messages arrive. Watching it does not subscribe. */
  readonly state: Observable<ChannelState>
  /** The roster, while a presence handle is open. Watching it does not open one. */
  readonly roster: Observable<RosterState<TypeOf<T, 'presence'>, TypeOf<T, 'state'>>>
  /**
   * Subscribes and calls listener for each event. Returns a function that stops it. Where listening
   * begins: {@link MessageOptions}.
   */
  on<E extends keyof ChannelEvents>(
    event: E,
    listener: (event: ChannelEvents<TypeOf<T, 'message'>>[E]) => void,
    options?: E extends 'message' ? MessageOptions : ListenOptions,
  ): Unsubscribe
  /** The channel's messages as a list that is kept up. All who ask for it see one list. */
  messages(options?: MessagesOptions): Messages<TypeOf<T, 'message'>>
  /**
   * Publishes to everyone subscribed; needs no subscription. Resolves when the message is kept in
   * the channel's history, or, where there is none, has been handed to every subscriber's queue.
   * Without a connection it waits for one.
   *
   * Where the server has said that the channel keeps a history, a message whose answer was lost
   * with the connection is sent again with the next one; the server keeps it once.
   *
   * Rejects with a {@link TidewireError}: the server's refusal (`retryAfterMs` says when repeating
   * helps); DATA_INVALID, FRAME_TOO_BIG, QUEUE_FULL and CLOSED (it was not sent); CONNECTION_LOST
   * and ANSWER_TIMEOUT: it was sent, and whether it took effect is unknown.
   */
  publish(data: TypeOf<T, 'message'>, options?: PublishOptions): Promise<Published>
  /** Takes the roster without being in it. */
  presence(): RosterHandle<TypeOf<T, 'presence'>, TypeOf<T, 'state'>> & Disposes
  /**
   * Joins the roster and takes it. `data` is what this session says about itself: any JSON of at
   * most 1,024 bytes; null is nothing, or what another handle said. Data that cannot be sent is the
   * roster's `error`.
   */
  presence(data: TypeOf<T, 'presence'> | null, options?: ListenOptions): Presence<TypeOf<T, 'presence'>, TypeOf<T, 'state'>> & Disposes
}

// Acknowledgements go together: at most one in this time, or for half of the server's window.
const ACK_MS = 100
const ACK_COUNT = 32

// What a subscribe is for, and its answer: a heartbeat; where the subscription is; or, above zero,
// so many of the newest messages for the list.
const BEAT = 0
const LOCATE = -1

/**
 * The one implementation of {@link Channel}. Its owner is the client, which hands it the frames of
 * its channel while it is in use.
 */
export function createSharedChannel(name: string, context: ChannelContext) {
  const { connection, publisher } = context
  const { queue } = connection
  const state: Store<ChannelState> = createStore({ status: 'idle' }, undefined, (watched) => context.pin(state, self, watched))
  const events = { message: createListeners<[Message]>(), skipped: createListeners<[Skipped]>(), lost: createListeners<[Lost]>() }
  let listening = 0
  let sid: string | undefined // undefined with a level: refused
  let standby: string | undefined // the sid of a refused subscription that the server keeps
  let unanswered = 0 // requests with the sid
  let live = false
  let initial: { readonly data: unknown } | undefined

  // Where the listeners are: they have every message up to here, or were told that some are
  // missing.
  let position: Position | undefined
  let last: number | undefined // to begin with, while there is no position
  let began = false // so that what is missing is a loss
  let jump = false // `skipped` came: the next offset may be any
  let locating = false // messages are ignored until the answer that says where the subscription is
  let asked: number[] = [] // for each subscribe not answered, what it is for
  let gap: Position | undefined // behind it messages were missing and asked for
  let keeps = false // the server said that the channel has a history

  let acks = false // some listener acknowledges
  let acking = false // and the server knows
  let unhandled = new Set<{ readonly offset: number }>() // in order
  let acked = 0
  let received = 0 // what comes again for the list is not acknowledged before it has come
  const ackTimer = createTimer()

  const invalid = isName(name) ? undefined : new TidewireError('CHANNEL_INVALID', { cause: `"${name}" is not a channel name: use up to 255 letters, digits and _-:@~=, with dots between segments` })

  function wanted(): Mode {
    if (roster._mode || !(listening || list._wanted)) return roster._mode
    // Only an unsubscribe ends the roster, and with it the messages: while they are wanted it goes
    // on.
    return sid && hold._level >= OBSERVE ? OBSERVE : MESSAGES
  }

  const hold = createHold(
    connection,
    {
      name,
      _wanted: wanted,
      _ask: ask,
      _use: (used) => (used ? context.attach : context.detach)(name, subscriber),
      _show: show,
      _busy: () => state._busy() || list._busy(),
    },
    invalid,
  )
  const roster = createPresence(name, context, hold, () => subscribe(true), (watched) => context.pin(roster, self, watched))
  const list = createMessages({
    _standing: hold._standing,
    _live: () => live,
    _changed: hold._changed,
    _read: read,
    _publish: publish,
    _connection: connection,
    _begin(from) {
      if (position || sid) return false
      position = from
      return (began = true)
    },
  })

  function show(): void {
    state._set({ ...hold._standing(live, false), ...initial })
    list._show()
    roster._show()
    if (!listening && !list._wanted && !sid) {
      // Who listens next begins anew.
      list._lost()
      position = last = undefined
      began = acks = false
    }
  }

  /** Asks the server for what the holders want: another level, or nothing. */
  function ask(level: number): void {
    roster._live(false)
    if (level && sid) {
      // In place: the messages, and a roster that comes already, go on.
      subscribe()
      return
    }
    const previous = sid ?? standby
    if (previous) queue._control({ type: 'unsubscribe', sid: previous })
    end()
    if (!level) return
    sid = context.nextId()
    locate()
  }

  /** There is no subscription, or it begins anew. */
  function end(): void {
    sid = standby = undefined
    unanswered = 0
    live = false
    asked = []
    list._reset()
    roster._reset()
  }

  function subscribe(resync = false, what: number = BEAT): void {
    if (!sid) return
    asked.push(what)
    unanswered++
    const frame = { type: 'subscribe', sid, channel: name, ...(connection.welcome?.standby && { standby: true as const }) } as const
    // The move of a live subscription says nothing about the roster: the server would not hear it.
    const presence = what > 0 || (what && live) ? undefined : roster._ask(hold._level as Mode, resync)
    const since = what > 0 ? { last: what } : (position ?? (last ? { last } : undefined))
    queue._control(what ? { ...frame, presence, since, ack: acks || undefined } : { ...frame, presence })
  }

  /**
   * Asks for what follows the position. Messages are ignored until the answer, which says where the
   * subscription is.
   */
  function locate(resync = false): void {
    if (!sid) return
    locating = true
    acking = acks
    asked.fill(BEAT)
    list._reset()
    subscribe(resync, LOCATE)
    read()
  }

  /** Asks for the newest messages, if the list lacks some. The listeners do not get them again. */
  function read(): void {
    const { _lacks: lacks } = list
    if (lacks > Math.max(0, ...asked)) subscribe(false, lacks)
  }

  function located({ offset, epoch = '', recovered }: SubscribedFrame): void {
    // The server may give up by itself, between its answers.
    const answers = recovered === false && (asked[0] as number) > 0 ? BEAT : (asked.shift() ?? BEAT)
    if (answers > 0) {
      received = acked = Math.min(acked, offset ?? 0)
      list._read(answers, offset, position?.offset)
      return
    }
    // Not the answer to a heartbeat.
    if (locating ? !answers : recovered !== false) return
    const before = position
    let lost: Lost | undefined
    locating = jump = false
    keeps = offset !== undefined
    if (!recovered) {
      position = offset === undefined ? undefined : { offset, epoch }
      const same = before?.epoch === epoch
      if (!same) unhandled = new Set()
      const count = same && offset !== undefined ? offset - before.offset : -1
      if (began && count) lost = defined<Lost>({ channel: name, count: count > 0 ? count : undefined })
    }
    began = true
    last = undefined
    acked = received = position?.offset ?? 0
    askToAck()
    if (lost) tell(lost)
  }

  /** Messages are missing before the next. The list reads the newest again. */
  function tell(lost: Lost): void {
    list._lost()
    read()
    events.lost._emit(lost)
  }

  /**
   * Whether the message with an offset is the next one. One that is further off shows a gap, which
   * is asked for, once: what is missing from the answer too is lost.
   */
  function advance(offset?: number): boolean {
    if (offset === undefined) return true
    const ahead = offset - (position?.offset ?? offset - 1)
    if (ahead > 1 && !jump && !locating) {
      if (position?.offset === gap?.offset && position?.epoch === gap?.epoch) tell({ channel: name, count: ahead - 1 })
      else locate()
      gap = position
    }
    if (locating || ahead < 1) return false
    jump = false
    position &&= { offset, epoch: position.epoch }
    return true
  }

  /** Takes a message, or the note in the place of one. */
  function take(message: Message | { readonly offset: number | undefined }): void {
    const { offset } = message
    const next = advance(offset)
    if (!locating) {
      received = offset ?? 0
      // One that is not the next was asked for by the list.
      if (list._wanted) list._put(message, position?.epoch)
      else list._lost()
    }
    if (!next) return
    if ('id' in message) events.message._emit(message)
    acknowledge()
  }

  /** Tells the server that this subscription acknowledges, if it began without. */
  function askToAck(): void {
    if (acks && !acking && position && !locating) locate()
  }

  /** Calls a listener that acknowledges. */
  async function handle(listener: (message: Message) => unknown, message: Message): Promise<void> {
    const set = unhandled
    const entry = { offset: message.offset ?? 0 }
    set.add(entry)
    try {
      await listener(message)
    } catch (error) {
      report(error)
    }
    set.delete(entry)
    acknowledge()
  }

  /** Acknowledges everything before the oldest message that is not handled yet. */
  function acknowledge(now = false): void {
    const [oldest] = unhandled
    const offset = Math.min(received, oldest ? oldest.offset - 1 : (position?.offset ?? 0))
    if (!acking || offset <= acked) return
    if (now || offset - acked >= ACK_COUNT) {
      acked = offset
      queue._control({ type: 'ack', channel: name, offset })
    } else if (!ackTimer._on) ackTimer._set(ACK_MS, () => acknowledge(true))
  }

  /** `frame` is the server's rejection, or its notice that the subscription has ended. */
  function refused(error: TidewireError, frame: { readonly sid?: string; readonly standby?: boolean }): void {
    if (!live) {
      // A heartbeat that is on its way would begin the subscription again, and block the next sid.
      if (sid && unanswered > 0 && !frame.standby) queue._control({ type: 'unsubscribe', sid })
      end()
      if (frame.standby) standby = frame.sid
      hold._refused(error)
      return
    }
    // The messages go on. A heartbeat asks for the roster again, if that can help.
    if (!roster._waiting) return
    if (error.retryAfterMs === undefined) hold._level = MESSAGES
    roster._refused(error)
  }

  async function publish(data: unknown, options: PublishOptions = {}): Promise<Published> {
    if (invalid) throw invalid
    const published = await publisher._publish(name, data, options, () => keeps)
    keeps = published.offset !== undefined
    return published
  }

  const subscriber: Subscriber = {
    onConnect: hold._settle,
    onReauthorize: hold._again,

    onDisconnect(): void {
      if (!hold._level && !wanted()) return
      end()
      hold._lost()
    },

    /**
     * A heartbeat: repeats the subscription if the roster depends on it, or if an answer is
     * missing.
     */
    onHeartbeat(): void {
      const missing = roster._waiting && hold._level !== MESSAGES
      if (locating) {
        asked = []
        locate(missing)
        return
      }
      if (hold._level === JOIN || missing) subscribe(missing)
      read()
    },

    onFrame(frame: ServerFrame): void {
      switch (frame.type) {
        case 'message': {
          const { type: _, ...message } = frame
          take(context.freeze(message))
          return
        }
        case 'published':
          // In the place of a message that was not echoed.
          take({ offset: frame.offset })
          return
        case 'skipped':
          jump = true
          list._skipped()
          events.skipped._emit({ channel: name, count: frame.count })
          return
        case 'presence':
        case 'state':
          if (hold._level >= OBSERVE) roster._take(context.freeze(frame))
          return
        case 'granted':
          if (frame.sid === standby) hold._again()
          return
        case 'subscribed':
          // A heartbeat that was on its way has begun the subscription again.
          if (frame.sid === standby) hold._again()
          if (frame.sid !== sid) return
          unanswered = Math.max(0, unanswered - 1)
          live = true
          if ('data' in frame) initial = { data: context.freeze(frame.data) }
          show()
          roster._live(hold._level === JOIN)
          located(frame)
          return
        case 'unsubscribed':
          if (frame.sid !== (sid ?? standby)) return
          live = false
          refused(new TidewireError(frame.code ?? 'UNSUBSCRIBED', frame), frame)
          return
        case 'refused': {
          const error = new TidewireError(frame.code, frame)
          if (frame.re === 'presence' || frame.re === 'state') roster._refused(error)
          if (frame.re === 'subscribe' && frame.sid === (sid ?? standby)) {
            unanswered = Math.max(0, unanswered - 1)
            // A heartbeat reads again what the list lacks.
            if (standby || (asked.shift() as number) <= 0) refused(error, frame)
          }
        }
      }
    },
  }

  const self = {
    name,
    /** Asks the server for what the listeners want now, without the usual delay. */
    _settle: hold._settle,
    state,
    roster,
    publish,
    messages: list._open,
    presence: roster._open,

    on<E extends keyof ChannelEvents>(event: E, listener: (event: ChannelEvents[E]) => void, { since, last: newest, ack, signal }: MessageOptions = {}): () => void {
      // While the list misses something it goes on where it was, and the listener with it.
      const begins = event === 'message' && !events.message._busy() && (since || newest) && (!list._wanted || (live && !locating))
      const off = events[event]._on((ack ? (message: Message) => handle(listener as (message: Message) => unknown, message) : listener) as never)
      if (ack) acks = true
      if (begins) {
        position = since
        last = newest
        began = !!since
        locate()
      } else askToAck()
      listening++
      const dispose = disposer(() => {
        off()
        listening--
        hold._changed()
      }, signal)
      hold._changed()
      return dispose
    },

    /** Where the listeners are. */
    get _position(): Position | undefined {
      return position
    },

    /** Another user has come: nothing of the one before stays. */
    _forget(): void {
      position = last = initial = undefined
      began = keeps = false
      state._set(hold._standing(live, false))
      list._forget()
      roster._forget()
    },
  }
  if (invalid) show()
  return self
}

export type SharedChannel = ReturnType<typeof createSharedChannel>
