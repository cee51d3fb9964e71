/** What the console and the start page both show of `GET /v1/endpoints`. */

export interface Route {
  readonly name: string
  readonly tickets: number
  readonly signals: number
  /** The mean time of its recent requests. */
  readonly costMs: number
  /** The mean time that its recent signals have waited for their turn. */
  readonly waitMs: number
  readonly reads: readonly Read[]
  /** Absent until the route's tables have been described. */
  readonly readAt?: string
}

/** A table, or something else on which a route depends. */
export interface Read {
  readonly name: string
  readonly followed: keyof typeof FOLLOWED
  readonly cause?: string
  readonly fix?: string
}

export const FOLLOWED = { key: 'by key', whole: 'whole', timer: 'timer', paused: 'paused' }

export const NO_ROUTES =
  'No backend has received a ticket yet. Open a page of your application that reads a live endpoint.'

export const LEGEND =
  'Each response gets a ticket, and a signal makes its page refetch. ' +
  'A table that is followed by key signals only for rows with the keys of the request.'

/** Returns the text for a route without reads. */
export const noReads = ({ readAt }: Route): string =>
  readAt ? 'Its last request read no rows that can change.' : 'Its tables are being described.'
