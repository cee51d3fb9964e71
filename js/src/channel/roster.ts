import type { PresenceFrame, StateFrame } from '../protocol/frames.js'

/** One actor, or one anonymous session, that is present in a channel. */
export interface Member<P = unknown, S = unknown> {
  /** The actor, or the session of an anonymous client. */
  readonly id: string
  /** What the member said about itself; absent when it said nothing. */
  readonly data?: P
  /** The ids of its sessions (pages, devices): at most 16 are listed. */
  readonly sessions: readonly string[]
  /** How many sessions it has. */
  readonly sessionCount: number
  /** The newest state of each listed session that has set one, by session id. */
  readonly states: Readonly<Record<string, S>>
}

/** The listed part of a channel's roster. */
export interface Roster {
  /** In the order in which they joined. A member that has not changed is the same object. */
  readonly members: readonly Member[]
  readonly total: number
  readonly version: number
  /**
   * Whether the members are the server's at `version`. Otherwise a snapshot is awaited: absent
   * before the first, and false when the members are the last known.
   */
  readonly _synced?: boolean | undefined
}

export const NOBODY: Roster = { members: [], total: 0, version: 0 }

/**
 * The roster after a frame: the same one if that changes nothing. When a version is missing it is
 * not synced any more, and a snapshot has to be asked for. States come behind the frame that lists
 * their session.
 */
export function rosterAfter(roster: Roster, frame: PresenceFrame | StateFrame): Roster {
  const byId = new Map(roster.members.map((member) => [member.id, member]))
  if (frame.type === 'state') {
    const { member: id, session, data } = frame
    const member = byId.get(id)
    if (!member?.sessions.includes(session)) return roster
    const { [session]: _, ...states } = member.states
    byId.set(id, { ...member, states: data == null ? states : { ...states, [session]: data } })
    return { ...roster, members: [...byId.values()] }
  }
  const { snapshot, version, total, leaves = [], joins = [], updates = [] } = frame
  if (snapshot) byId.clear()
  else if (!roster._synced || version <= roster.version) return roster
  else if (version > roster.version + 1) return { ...roster, _synced: false }
  for (const id of leaves) byId.delete(id)
  for (const member of [...(snapshot ?? joins), ...updates]) {
    const { id, data, sessions, sessionCount = sessions.length, state } = member
    const states = Object.entries({ ...byId.get(id)?.states, ...state }).filter(([session]) => sessions.includes(session))
    // An update never adds a member.
    if (byId.has(id) || !updates.includes(member)) byId.set(id, { id, ...(data != null && { data }), sessions, sessionCount, states: Object.fromEntries(states) })
  }
  return { members: [...byId.values()], total, version, _synced: true }
}
