import type { TidewireError } from '../util/error.js'
import { defined } from '../util/defined.js'
import type { Standing } from '../subscription/lifecycle.js'
import { belongsTo } from '../definitions/initial.js'
import { createStore, disposer, type Observable } from '../util/observable.js'
import type { Connection } from '../connection/types.js'
import type { Position } from '../protocol/frames.js'
import { randomId } from '../util/id.js'
import { createTimer } from '../util/timer.js'
import type { Published, PublishOptions } from './publisher.js'

/** A message in a list. It is the same object until it changes. */
export interface ListedMessage<Data = unknown> {
  /**
   * Unique in the list. It is that of the message, unless another session had used the same one.
   */
  readonly id: string
  readonly data: Data
  /** Who sent it; absent for a backend. `actor` is absent for an anonymous session. */
  readonly from?: { readonly actor?: string; readonly session: string }
  readonly key?: string
  /** Its place in the channel's history, where there is one. */
  readonly offset?: number
  /**
   * Whether the server has it. `failed` is one sent from this page that was refused, or to which
   * nothing answered: `error` says why, and `retry` sends it again.
   */
  readonly state: 'sent' | 'sending' | 'failed'
  readonly error?: TidewireError
  /** Messages are missing before this one, and cannot be had any more. */
  readonly gap?: true
}

/** The messages of a channel, oldest first, and those on their way from this page at the end. */
export interface MessagesState<Data = unknown> extends Standing {
  readonly messages: readonly ListedMessage<Data>[]
  /** Whether `more` would bring older ones. */
  readonly hasMore: boolean
  /**
   * The channel had older messages that the list lacks, and that `more` cannot bring: the list is
   * full, or the history has lost them.
   */
  readonly truncated?: true | undefined
}

export interface MessagesOptions {
  /**
   * How many of the newest messages to begin with, where the channel has a history: at most 1,000.
   * Default 0: those that come from now on. The list is one for the page, and has as many as the
   * one that asks for the most.
   */
  readonly last?: number | undefined
  /** What `read` of `tidewire/server` gave: the list begins with it. */
  readonly initial?: InitialMessages | undefined
}

/** The newest messages of a channel, as a server read them. Plain data. */
export interface InitialMessages extends Position {
  readonly messages: readonly Omit<Message, 'channel'>[]
}

/** The list of a channel's messages. It is kept up while somebody is subscribed to it. */
export interface Messages<Data = unknown> extends Observable<MessagesState<Data>> {
  /**
   * Sends a message, which is in the list at once. It never throws: what goes wrong is said in the
   * list. Returns the message's id.
   */
  send(data: Data, options?: Pick<PublishOptions, 'key'>): string
  /**
   * Sends a failed message again, as the same one: where the channel has a history it is kept once,
   * also when the first had arrived.
   */
  retry(id: string): void
  /** Takes a failed message out of the list. */
  discard(id: string): void
  /** Reads older messages: as many again as were asked for at first, or 50. */
  more(): void
}

const MAX = 1000 // also of those from this page: then the oldest that failed go
const KEPT = 200 // also if nobody asked for so many
const PAGE = 50

// While older messages are read the list is shown in steps of this time, and not for each of them.
const STEP_MS = 100

interface Entry {
  readonly _epoch: string | undefined
  readonly _offset: number | undefined
  readonly _lost: boolean
  /** Absent for what has a place and is not shown: it was replaced, or not meant for this page. */
  _shown: ListedMessage | undefined
}

/** A message, or without an id the note that stands for one. */
type Placed = { readonly [K in keyof Message]?: Message[K] | undefined }

interface Own {
  /** With state `sent` the server has it. */
  readonly _shown: ListedMessage
  readonly _person: object
  readonly _epoch?: string | undefined
}

/** What the list needs of its channel. */
export interface MessagesHost {
  _standing(live: boolean, something: boolean): Standing
  _live(): boolean
  _changed(): void
  /** Reads the newest messages again. */
  _read(): void
  _publish(data: unknown, options: PublishOptions): Promise<Published>
  readonly _connection: Connection
  /** Begins behind a position, if nothing has begun yet. */
  _begin(position: Position): boolean
}

export const EMPTY: MessagesState = { status: 'idle', messages: [], hasMore: false }

/**
 * The one list of a channel in a page.
 *
 * # Order
 * Messages stand where the server has them, whenever they arrive: older ones are read while newer
 * ones come. What is missing between two of them is seen from their offsets.
 */
export function createMessages(host: MessagesHost) {
  const store = createStore(EMPTY)
  let log: Entry[] = []
  // From this page, and not seen from the server yet.
  let own = new Map<string, Own>()
  const asking = new Map<object, number>() // how many of the newest each subscriber wants
  let further = 0 // asked for by `more`
  let had = 0 // so many of the newest were read, or there are no more
  let ended = false // there are no older ones
  let target: number | undefined // up to here older messages are being read
  let followed = false
  let lost = false // before the next
  let dropped = false // the list was full, and older messages have left it
  let left = false // nobody wanted the list for a while
  const stepTimer = createTimer()

  const wanted = () => Math.min(MAX, Math.max(0, ...asking.values()) + further)

  function show(): void {
    stepTimer._clear()
    let before: Entry | undefined
    const messages: ListedMessage[] = []
    // The newest of a key stands for all, also before the server has it.
    const newest = new Map<string | undefined, string>()
    for (const [id, { _shown }] of own) if (_shown.key !== undefined && _shown.state !== 'failed') newest.set(_shown.key, id)
    let gap: boolean | number | undefined // before the next that is shown
    for (const entry of log) {
      gap ||= entry._lost || (before?._offset && (entry._epoch !== before._epoch || (entry._offset as number) > before._offset + 1))
      before = entry
      const shown = entry._shown
      if (!shown || newest.has(shown.key)) continue
      if (!gap !== !shown.gap) entry._shown = defined<ListedMessage>({ ...shown, gap: (gap || undefined) as true })
      gap = false
      messages.push(entry._shown as ListedMessage)
    }
    for (const [id, { _shown }] of own) if (_shown.state === 'failed' || (newest.get(_shown.key) ?? id) === id) messages.push(_shown)
    const { messages: old } = store.getSnapshot()
    const unchanged = old.length === messages.length && messages.every((message, i) => message === old[i])
    const live = host._live() && !target && !list._lacks
    const standing = host._standing(live, followed)
    followed ||= live
    const hasOlder = (log[0]?._offset as number) > 1
    const hasMore = !ended && had < MAX && hasOlder
    // Offsets tell exactly. Without a history, only this list knows that it has dropped some.
    const truncated = !hasMore && !target && (log[0]?._offset ? hasOlder : dropped)
    store._set({ ...standing, messages: unchanged ? old : Object.freeze(messages), hasMore, ...(truncated && { truncated }) })
  }

  /** Shows what has come: soon, while there is more on its way. */
  function changed(): void {
    if (!target) show()
    else if (!stepTimer._on) stepTimer._set(STEP_MS, show)
  }

  function publish(id: string, data: unknown, key: string | undefined): void {
    const { person, me: from } = host._connection
    const put = (state: ListedMessage['state'], { offset, epoch }: Partial<Published> = {}, error?: TidewireError) => {
      // Its message may have come meanwhile, or the user may have gone.
      if (state !== 'sending' && own.get(id)?._person !== person) return
      own.set(id, { _shown: defined<ListedMessage>({ id, data, from, key, offset, state, error }), _person: person, _epoch: epoch })
      settle(!asking.size)
      for (const [id, { _shown }] of own) if (own.size > MAX && _shown.state === 'failed') own.delete(id)
      show()
    }
    put('sending')
    host._publish(data, { id, key }).then(
      (published) => put('sent', published),
      (error: TidewireError) => put('failed', {}, error),
    )
  }

  /**
   * Gives what the server has taken from this page its place, where the message itself will not
   * come: others behind it did, or all that was on its way was dropped.
   */
  function settle(all: boolean): void {
    for (const { _shown: message, _epoch: epoch } of [...own.values()]) {
      const last = log.at(-1)
      if (message.state === 'sent' && (all || (epoch === last?._epoch && (message.offset as number) < (last?._offset as number)))) place({ ...message, from: host._connection.me }, epoch)
    }
  }

  /** Puts a message where it belongs. */
  function place({ offset, id, data, from, key }: Placed, epoch: string | undefined): void {
    let shown: ListedMessage | undefined
    let at = log.length
    while (at && log[at - 1]?._epoch === epoch && (log[at - 1]?._offset as number) >= (offset as number)) at--
    if (offset && log[at]?._offset === offset) return
    if (id) {
      const session = from?.session
      // Ids are apart for each session: nobody replaces the message of another.
      if (session === host._connection.me?.session) own.delete(id)
      const taken = own.has(id) || log.some(({ _shown }) => _shown?.id === id && _shown.from?.session !== session)
      shown = defined<ListedMessage>({ id: taken ? `${id} ${session ?? ''}` : id, data, from, key, offset, state: 'sent' })
      // The newest of a key stands for all. The same id comes again when the log was lost.
      const other = log.findIndex(({ _shown }) => _shown && (_shown.id === shown?.id || (key !== undefined && _shown.key === key)))
      if (other >= at) shown = undefined
      else if (other >= 0) (log[other] as Entry)._shown = undefined
    }
    log.splice(at, 0, { _epoch: epoch, _offset: offset, _lost: lost && offset === undefined, _shown: shown })
    lost = false
    const over = log.length - Math.max(KEPT, wanted())
    if (over <= 0) return
    log.splice(0, over)
    dropped = true
    had = Math.min(had, log.length)
    ended = false
  }

  const list = {
    _open({ last = 0, initial }: MessagesOptions = {}): Messages<never> {
      const self: Messages<never> = {
        getSnapshot: store.getSnapshot as never,
        subscribe(run: (state: MessagesState<never>) => void) {
          const one = {}
          asking.set(one, last)
          if (initial && !log.length && belongsTo(initial, host._connection.person) && host._begin(initial)) {
            for (const message of initial.messages) list._put(message, initial.epoch)
            had = last
          }
          host._changed()
          host._read()
          const off = store.subscribe(run as never)
          return disposer(() => {
            off()
            asking.delete(one)
            if (!asking.size) further = 0
            host._changed()
          })
        },
        send(data, { key } = {}) {
          const id = randomId()
          // What the caller does to the data afterwards is another matter.
          publish(id, copy(data), key)
          return id
        },
        retry(id) {
          const known = own.get(id)
          if (known?._shown.state === 'failed') publish(id, known._shown.data, known._shown.key)
        },
        discard(id) {
          if (own.get(id)?._shown.state !== 'failed') return
          own.delete(id)
          show()
        },
        more() {
          if (!store.getSnapshot().hasMore) return
          // From what is there, which may be more than was asked for.
          further += Math.max(0, log.length - wanted()) + (last || PAGE)
          host._read()
        },
      }
      return self
    },

    /** Whether somebody wants the messages. */
    get _wanted(): boolean {
      return asking.size > 0
    },

    _busy: store._busy,

    /** How many of the newest messages have to be read; 0 if the list has what is wanted. */
    get _lacks(): number {
      const last = wanted()
      return last > had ? last : 0
    },

    /**
     * The newest messages follow, behind from; the list has what is behind head already, or gets it
     * as it comes.
     */
    _read(last: number, from: number | undefined, head: number | undefined): void {
      // What came while nobody wanted it is not lost: `more` reads it, and what was before.
      if (left && (from as number) > (log.at(-1)?._offset as number)) log = []
      left = false
      had = last
      target = head
      if ((from as number) < (head as number)) changed()
      else list._done()
    },

    /** A message came, or the note that stands for one that this page does not get. */
    _put(message: Placed, epoch: string | undefined): void {
      const { offset } = message
      place(message, epoch)
      settle(false)
      // Not so while one of them is undefined.
      if ((offset as number) >= (target as number)) list._done()
      else changed()
    },

    /** Nothing older is on its way any more. */
    _done(): void {
      target = undefined
      ended = log.length < had
      show()
    },

    /**
     * Messages are missing before the next, or may be: the newest are read again, if they can be.
     */
    _lost(): void {
      had = 0
      left ||= !asking.size
      list._skipped()
    },

    /** Messages were dropped for this page before the next, as it cannot take so many. */
    _skipped(): void {
      settle(true)
      lost = log.length > 0
    },

    /** The connection is gone, and what was being read with it. */
    _reset(): void {
      if (target) had = 0
      target = undefined
    },

    /** Another user has come: nothing of the one before stays. */
    _forget(): void {
      log = []
      own = new Map([...own].filter(([, { _person }]) => _person === host._connection.person))
      had = further = 0
      lost = followed = ended = dropped = false
      target = undefined
      show()
    },

    _show: show,
  }
  return list
}

function copy<T>(data: T): T {
  try {
    return JSON.parse(JSON.stringify(data)) as T
  } catch {
    return data // which publish refuses
  }
}

export type MessageLog = ReturnType<typeof createMessages>

/** A message of a channel. */
export interface Message<Data = unknown> {
  readonly channel: string
  /** The publisher's id of the message, or one made by the server. */
  readonly id: string
  readonly data: Data
  /** Who published it; absent for a backend. `actor` is absent for an anonymous session. */
  readonly from?: { readonly actor?: string; readonly session: string }
  /** What it replaces, on channels that keep the latest of each key. */
  readonly key?: string
  /**
   * Its place in the channel's history: 1, 2, 3 … within one epoch. Absent on channels without
   * history.
   */
  readonly offset?: number
}
