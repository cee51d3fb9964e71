import type { SubscribedFrame } from '../socket/frames.js'
import type { Page } from './page.js'
import { Ring, trim } from './ring.js'

/** A frame of the protocol, as far as a relay reads it. */
export type Frame = { readonly type: string; readonly [member: string]: unknown }

/** Where a page wants to begin: behind a position, or with the newest. */
export interface Since {
  readonly offset?: number
  readonly epoch?: string
  readonly last?: number
  readonly sum?: string
}

/** What one page has of a subscription. */
export interface Want {
  readonly _sid: string
  /** It waits for access if a row guard rejects it. */
  readonly _standby: boolean
  /** The page only keeps the result. */
  _spare?: boolean
  /** It was told where it is, and gets what follows. */
  _placed: boolean
  /** It has everything up to here. Undefined if nothing is numbered. */
  _at: number | undefined
  /**
   * What it has asked, in order. Each is answered; undefined asks only whether it is subscribed.
   */
  readonly _asks: (Since | undefined)[]
  /** The first of these has to be read from the server. */
  _lacks: boolean
  /** It gets the roster: it has to be sent, or was. */
  _roster: 'no' | 'due' | 'sent'
  /** What the page says about itself, while it is in the roster; empty if it says nothing. */
  _data: string | undefined
  /** How far it has acknowledged, if it does. */
  _acked: number | undefined
}

// What a subscribe to the server is for, and its answer.
export const BEAT = 0
export const READ = 1 // pages lack something

// More than the 16 sessions of each of the 256 members that a roster lists.
const STATES = 5000

/** One subscription at the server, for all pages that want the same. */
export class Subscription {
  readonly _sid: string
  _what: { readonly channel: string } | { readonly query: string; readonly input: unknown; readonly shape?: true | undefined; readonly parts: true; readonly edits?: true | undefined; readonly orderSum?: true | undefined; readonly together?: true | undefined }
  readonly _wants = new Map<Page, Want>()
  readonly _ring: Ring
  readonly _roster: Ring
  /** The newest state of each session, with its member. */
  readonly _states = new Map<string, { readonly _member: string; readonly _text: string }>()
  _live = false
  /** The server sends the roster. */
  _observes = false
  /** It was asked for all of the roster, which has not come yet. */
  _awaits = false
  _acks = false
  _qid: string | undefined
  /** The server cannot follow the database for this live query. */
  _stale: boolean | undefined
  /** What the server has said of a live query's rows, if a page has asked. */
  _shape: unknown
  _fingerprint: unknown
  _origin: unknown
  /** The versions between which the server has revoked nothing. */
  _harmless: SubscribedFrame['harmless']
  /** The server was last told that no page shows it. */
  _spare = false
  /** So it was in the first subscribe, which the server then refuses more readily. */
  _beganSpare = false
  /** The beginning of a frame that arrives in parts. Pages get it when it is whole. */
  _parts: string | undefined
  /** The channel's state from the application, as of the start of the subscription. */
  _initial: unknown
  /** For each subscribe that was not answered, what it is for. */
  readonly _asked: number[] = []
  /** Pages whose beginning is being read, and the frame with which that ends. */
  _reading: Set<Page> | undefined
  _readFrom: Since | undefined
  _readTo = 0
  /** The newest offset that came, which may be of a message that comes again. */
  _received = 0
  _acked = 0

  constructor(sid: string, what: Subscription['_what'], frames: number | undefined) {
    this._sid = sid
    this._what = what
    this._ring = new Ring(frames)
    this._roster = new Ring(frames)
  }

  get _channel(): string | undefined {
    return 'channel' in this._what ? this._what.channel : undefined
  }

  /**
   * Keeps the newest state of a session. Of members that the roster does not list nobody says when
   * they leave.
   */
  _keep(session: string, _member: string, _text: string): void {
    this._states.delete(session)
    this._states.set(session, { _member, _text })
    trim(this._states, STATES)
  }

  /** Forgets the states of sessions that a difference of the roster ends. */
  _trim(frame: Frame): void {
    const { snapshot, leaves = [], updates = [] } = frame as unknown as { snapshot?: unknown; leaves?: readonly string[]; updates?: readonly { readonly id: string; readonly sessions: readonly string[] }[] }
    for (const [session, { _member: member }] of this._states) {
      const updated = updates.find(({ id }) => id === member)
      if (snapshot || leaves.includes(member) || (updated && !updated.sessions.includes(session))) this._states.delete(session)
    }
  }
}
