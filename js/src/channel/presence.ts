import type { ChannelContext } from './publisher.js'
import { disposable } from '../util/dispose.js'
import type { TidewireError } from '../util/error.js'
import { defined } from '../util/defined.js'
import type { Hold, Standing, Status } from '../subscription/lifecycle.js'
import { createStore, disposer, type ListenOptions, type Observable } from '../util/observable.js'
import { createRepair } from '../subscription/repair.js'
import type { PresenceFrame, PresenceRequest, StateFrame } from '../protocol/frames.js'
import { checkSize, encodeJSON } from '../util/json.js'
import { createTimer } from '../util/timer.js'
import { type Member, NOBODY, rosterAfter } from './roster.js'

/**
 * Who is present in a channel. While the status is `live` the members are the server's at
 * `version`; when it is `stale` they are the last known, and will be put right.
 */
export interface RosterState<P = unknown, S = unknown> {
  readonly status: Status
  /**
   * In the order in which they joined. At most 256, those present longest. A member that has not
   * changed is the same object.
   */
  readonly members: readonly Member<P, S>[]
  /** How many are present, listed or not. */
  readonly total: number
  readonly version: number
  /**
   * Why the server refused the roster, or why the last data or state was not sent: PRESENCE_TOO_BIG
   * over 1,024 bytes of JSON (`limits.presenceBytes`), DATA_INVALID if it has no JSON form. Absent
   * again after the next that is sent.
   */
  readonly error?: TidewireError
}

/** The roster of a channel, taken without joining it. */
export interface RosterHandle<P = unknown, S = unknown> extends Observable<RosterState<P, S>> {
  /** Stops. May be called more than once. */
  close(): void
}

/**
 * This page's place in the roster of a channel. All handles of one channel in a page are one
 * session: what counts is what an open one said last.
 */
export interface Presence<P = unknown, S = unknown> extends RosterHandle<P, S> {
  /**
   * Replaces this session's data. Others see an update, never a leave and a join. Data equal to the
   * last is not sent. When another user signs in, what was said for the one before is forgotten:
   * say it again, as it is for the new one.
   */
  update(data: P): void
  /**
   * Sets this session's state, such as a cursor; null clears it. Only the newest counts: at most
   * one is sent each `stateIntervalMs`, and the last one is always sent. It is forgotten with the
   * user.
   */
  setState(state: S | null): void
  /**
   * Leaves, when it is the last handle of the channel. Afterwards update and setState do nothing.
   * May be called more than once.
   */
  close(): void
}

/** A handle as the hooks of this package see it. */
export interface PresenceHandle extends Presence {
  close: () => void
  /** What it had said was for another user. */
  _forgotten?: boolean
}

type Kind = 'presence' | 'state'

/** What a handle has said. */
interface Word {
  readonly _kind: Kind
  readonly _handle: PresenceHandle
  readonly _text: string
  /** Before the page when it was said. */
  readonly _person: object
}

// What the server was told may not have arrived. No JSON is equal to it.
const UNSURE = '?'

/** What a subscription has of its channel: each has what those before it have. */
export type Mode = typeof OFF | typeof MESSAGES | typeof OBSERVE | typeof JOIN
export const OFF = 0
export const MESSAGES = 1
export const OBSERVE = 2
export const JOIN = 3

/**
 * The presence of one channel: its roster, and what this session says about itself. Handles share
 * it.
 */
export function createPresence(channel: string, context: ChannelContext, hold: Pick<Hold, '_changed' | '_standing'>, askAgain: () => void, watched: (watched: boolean) => void) {
  const { getSnapshot, subscribe, _set: set } = createStore<RosterState>({ status: 'idle', ...NOBODY }, undefined, watched)
  const { connection } = context
  let roster = NOBODY
  let error: TidewireError | undefined

  const open = new Map<PresenceHandle, Mode>()
  let joinedLive = false
  let words: readonly Word[] = [] // of the open handles, the newest at the end: that one counts
  let told: { [K in Kind]?: string | undefined } = {} // the server, of this session
  // In the queue only the newest counts.
  const entries = { presence: { _text: '' }, state: { _text: '' } }
  const stateTimer = createTimer()
  const repair = createRepair(connection.newBackoff(), askAgain)

  /** JSON of what is to be said: null takes back what no open handle says any more. */
  const newest = (kind: Kind) => words.filter(({ _kind }) => _kind === kind).pop()?._text ?? (told[kind] && 'null')

  /** Tells the server what is new: the state when the interval since the last has passed. */
  function tell(): void {
    if (!joinedLive || self._mode !== JOIN) return
    send('presence')
    if (stateTimer._on || newest('state') === told.state) return
    stateTimer._set(context.stateIntervalMs, tell)
    send('state')
  }

  function send(type: Kind): void {
    const json = newest(type)
    if (!json || json === told[type]) return
    told[type] = json
    entries[type]._text = JSON.stringify({ type, channel, data: JSON.parse(json) as unknown })
    connection.queue._put(entries[type])
  }

  /**
   * Takes what a handle says. A value that cannot be sent is told and not thrown: pages say such
   * things while they render.
   */
  function say(kind: Kind, handle: PresenceHandle, value: unknown): void {
    try {
      const json = encodeJSON(value)
      checkSize(json, connection.queue._limits[`${kind}Bytes`], 'PRESENCE_TOO_BIG')
      words = [...words.filter(({ _kind, _handle }) => _kind !== kind || _handle !== handle), { _kind: kind, _handle: handle, _text: json, _person: connection.person }]
      if (error) fail(undefined)
    } catch (cause) {
      fail(cause as TidewireError)
    }
    tell()
  }

  function fail(cause: TidewireError | undefined): void {
    error = cause
    changed()
  }

  function changed(): void {
    const standing: Standing = self._mode ? hold._standing(!!roster._synced, roster._synced !== undefined) : { status: 'idle' }
    const { _synced: _, ...listed } = roster
    set(defined<RosterState>({ ...standing, ...listed, error: error ?? standing.error }))
  }

  const self = {
    getSnapshot,
    subscribe,

    get _mode(): Mode {
      return Math.max(OFF, ...open.values()) as Mode
    },

    /** Whether a snapshot is outstanding. */
    get _waiting(): boolean {
      return self._mode !== OFF && !roster._synced
    },

    /** Opens a handle. One that observes can do what one that joins can, without effect. */
    _open(said?: unknown, { signal }: ListenOptions = {}): Presence {
      const mode = said === undefined ? OBSERVE : JOIN
      const says = (kind: Kind) => (value: unknown) => {
        if (open.get(handle) === JOIN) say(kind, handle, value)
      }
      const handle = { getSnapshot, subscribe, update: says('presence'), setState: says('state') } as PresenceHandle
      open.set(handle, mode)
      if (said !== null) handle.update(said)
      handle.close = disposer(() => {
        open.delete(handle)
        words = words.filter(({ _handle }) => _handle !== handle)
        if (mode > self._mode) error = undefined
        hold._changed()
        // Another one may open at once, and say the same.
        queueMicrotask(tell)
      }, signal)
      hold._changed()
      changed() // the server may still send the roster
      tell()
      return disposable(handle, handle.close)
    },

    /**
     * The `presence` member of a subscribe frame in mode, which asks for a snapshot again or not;
     * what it says counts as sent.
     */
    _ask(mode: Mode, again: boolean): PresenceRequest | undefined {
      const resync = again || undefined
      if (mode === OBSERVE) {
        told = {}
        return { observe: true, resync }
      }
      if (mode !== JOIN) return
      const data = (told.presence = newest('presence'))
      return { data: data && (JSON.parse(data) as unknown), resync }
    },

    /** A subscription begins or ended: the roster will come anew. */
    _reset(): void {
      self._live(false)
      roster = { ...roster, _synced: roster._synced && false }
      stateTimer._clear()
      repair._reset()
      if (self._mode === OFF) {
        roster = NOBODY
        told = {}
      }
      changed()
    },

    /** Another user has come: nothing of the one before stays, and nothing is said for this one. */
    _forget(): void {
      words = words.filter(({ _handle, _person }) => {
        _handle._forgotten ||= _person !== connection.person
        return _person === connection.person
      })
      told = {}
      roster = NOBODY
      changed()
    },

    /**
     * Whether the subscription is live, and this session in the roster: what changed while it was
     * on its way is sent then, and what waits otherwise is not.
     */
    _live(joined: boolean): void {
      if (joined === joinedLive) return
      joinedLive = joined
      const { queue } = connection
      queue._messages = queue._messages.filter((entry) => !Object.values(entries).includes(entry))
      told.state &&= UNSURE
      tell()
    },

    _take(frame: PresenceFrame | StateFrame): void {
      const { _synced: synced, version } = roster
      const isSnapshot = frame.type === 'presence' && frame.snapshot
      if (isSnapshot) error = undefined
      roster = rosterAfter(roster, frame)
      context.freeze(roster.members)
      if (isSnapshot) repair._cancel()
      else if (roster.version > version) repair._reset()
      else if (synced && !roster._synced) repair._request()
      changed()
    },

    _refused(refusal: TidewireError): void {
      if (joinedLive && refusal.retryAfterMs !== undefined) {
        // For its rate: the newest goes again, when the queue sends again.
        told.presence &&= UNSURE
        told.state &&= UNSURE
        tell()
        return
      }
      fail(refusal)
    },

    _show: changed,
  }
  return self
}

export type ChannelPresence = ReturnType<typeof createPresence>
