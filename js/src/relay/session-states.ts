// The latest `state` frame of each session in a channel, for pages that join later.
//
// A state is a session's ephemeral value, such as a cursor. A member is a user in the channel's
// presence roster, and has a session for each of its tabs.
import type { PresenceFrame } from '../protocol/frames.js'
import { trim } from './ring.js'

// The server reports no departure for a member that the roster does not list, so the states need a
// bound. It exceeds the 16 sessions of each of the 256 members that a roster lists.
const MAX_STATES = 5000

export class SessionStates {
  /** The states by session id, least recently changed first. */
  readonly #states = new Map<string, { readonly member: string; readonly text: string }>()

  /** Returns the text of each frame, oldest first. */
  texts(): string[] {
    return [...this.#states.values()].map(({ text }) => text)
  }

  set(session: string, member: string, text: string): void {
    this.#states.delete(session)
    this.#states.set(session, { member, text })
    trim(this.#states, MAX_STATES)
  }

  /** Removes the states of sessions that have left. A snapshot brings its own, and replaces all. */
  removeOutdated({ snapshot, leaves = [], updates = [] }: PresenceFrame): void {
    for (const [session, { member }] of this.#states) {
      const update = updates.find(({ id }) => id === member)
      const hasLeft = leaves.includes(member) || (update && !update.sessions.includes(session))
      if (snapshot || hasLeft) this.#states.delete(session)
    }
  }
}
