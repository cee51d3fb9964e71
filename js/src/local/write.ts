import type { FieldError, TidewireError } from '../util/error.js'
import type { Observable } from '../util/observable.js'

/** A write that a page wants done: plain JSON, on disk and between tabs. */
export interface Write {
  /** The name of the outbox, which has 128 random bits, a slash and a number. */
  readonly key: string
  readonly name: string
  readonly input: unknown
  /** When the user did it, by this device's clock. */
  readonly at: number
  /**
   * What the server had in the columns that the write changes, as far as the user has seen it. What
   * an earlier write of the user changes there is in it once that is done, not while it waits.
   */
  readonly before?: Readonly<Record<string, unknown>>
  /**
   * The records that it is about, as `card:7`. It follows the write that creates one of them into
   * the failed list.
   */
  readonly needs?: readonly string[]
  /** The columns that it changes in the first of them, for a tab that does not have that record. */
  readonly sets?: readonly string[]
  /** The records that it makes, temporary keys included. */
  readonly creates?: readonly string[]
  /** Of steps: the temporary keys of new rows, by the index of their records in the response. */
  readonly keys?: Readonly<Record<number, string>>
  /** Of inserts without a key: the rows that had the same values before it was sent. */
  readonly lookalikes?: readonly string[] | undefined
  /** Of the same: its server looks up writes, so no stored result has its rows while it waits. */
  readonly findable?: true
  /** Of increments: the values that are shown while the server's rows may or may not have it. */
  readonly sums?: Readonly<Record<string, unknown>>
  /** `last`: it takes the place of a write with the same text that was never sent. */
  readonly merge?: string
  /** When it was first sent, if its answer has not come. */
  readonly sentAt?: number
  /** How many attempts have failed, not counting outages. */
  readonly tries?: number
  /** How often its input was merged with what somebody else has written. */
  readonly merges?: number
  /** The fingerprint of the claims that it was made with. It is never sent with others. */
  readonly identity?: string | undefined
  /** It was made while the last user was only assumed to be there. */
  readonly assumed?: true
  /** The fingerprint of the definition that made it, or else the build or the page. */
  readonly definition?: string
  /**
   * `upgrade` has replaced its rejected input. It says under which idempotency key that is sent.
   */
  readonly upgraded?: 'same-key' | 'new-key'
  /** It goes through its mutation's `send` function. */
  readonly custom?: boolean
  /** How many attempts to send it have failed. Absent: none. */
  readonly attempts?: number
  /** Why it is still pending. */
  readonly lastError?: { readonly code: string; readonly message: string }
}

/** A write that will not be sent again by itself. */
export interface FailedWrite extends Write {
  readonly error: { readonly code: string; readonly message: string; readonly reason?: string; readonly columns?: readonly string[]; readonly fields?: readonly FieldError[]; readonly step?: number; readonly item?: number; readonly at: number }
  /**
   * The key of the failed write that creates its record: this one was not sent. Both are retried
   * and discarded together.
   */
  readonly follows?: string
}

/** What became of a write that was sent. */
export type Outcome =
  /** It is done; this is the answer. */
  | { readonly done: unknown }
  /** It is refused for good. */
  | { readonly no: TidewireError }
  /** Not now: it is sent again, and no later one before it. */
  | Retry
  /** It was merged with a conflicting change, and is sent again with these members. */
  | { readonly again: Partial<Write> }

export interface Retry {
  readonly later: TidewireError
  readonly afterMs?: number
  /** The write itself fails, as opposed to an outage, so retries are bounded. */
  readonly fault?: boolean | undefined
  /** This attempt certainly had no effect. */
  readonly unsent?: boolean | undefined
  /** The whole request failed, and this many of its writes may have been applied. */
  readonly uncertain?: number
}

type Maybe<T> = T | Promise<T>

/** A store of texts by key, where there is no IndexedDB. It belongs to one process. */
export interface OutboxStorage {
  get(key: string): Maybe<string | null | undefined>
  set(key: string, value: string): Maybe<unknown>
  delete(key: string): Maybe<unknown>
  keys(): Maybe<Iterable<string>>
}

/** An {@link OutboxStorage} with the method names of React Native's `AsyncStorage`. */
export interface ItemStorage {
  getItem(key: string): Maybe<string | null | undefined>
  setItem(key: string, value: string): Maybe<unknown>
  removeItem(key: string): Maybe<unknown>
  getAllKeys(): Maybe<Iterable<string>>
}

export interface OutboxOptions {
  /** Whose writes these are: empty for an anonymous client. They are never sent as another's. */
  readonly user: string
  /** The server's address: there is one outbox for an origin, server and user. */
  readonly server: string
  /** Default: IndexedDB. Without that, memory. */
  readonly storage?: OutboxStorage
  /**
   * Whether the server is within reach. Until then nothing is sent, and nothing counts as sent. It
   * is asked again after a while, and after `wake`. Default: it is.
   */
  readonly ready?: () => boolean
  /** How many writes of the next request the server may rebase. Default: none. */
  readonly rebases?: () => number
  /** Whether a write was made with this tab's claims. Others are skipped. Default: all were. */
  readonly owns?: (write: Write) => boolean
  /** Whether an `assumed` write is the user's. It fails if not. Undefined: not known yet. */
  readonly vouches?: (write: Write) => boolean | undefined
  /** Whether this tab has the code for a write. If not, other tabs are asked. Default: it has. */
  readonly canSend?: (write: Write) => boolean
  /**
   * What a write is by now. It is stored so when it is sent for the first time, and repeated as it
   * was then.
   */
  readonly renew?: (write: Write) => Write
  /**
   * What changes in a rejected write when it is retried. The tab that retries stores it, because
   * the tab that sends may run older code.
   */
  readonly convert?: (write: Write, code: string) => Partial<Write> | undefined
  /**
   * Sends writes in order, several in one request, and gives an outcome for each that was answered:
   * fewer if it stopped, none if nothing was sent. Rejects when nobody knows what became of them;
   * then `retryAfterMs` of the error counts.
   */
  readonly send: (writes: readonly Write[], signal: AbortSignal) => Promise<readonly Outcome[]>
  /**
   * A write was answered, in whichever tab sent it. It is called before the state leaves the write
   * out.
   */
  readonly accepted: (write: Write, answer: unknown) => void
  /**
   * Changes a write that still waits by what an earlier one was answered: a real key in the place
   * of a temporary one, a `before` that is right. That is stored in the same step as the answer. It
   * gets those that need one of its records, failed ones too,
   * and may be called more than once for the same.
   */
  readonly correct?: (waiting: Write, answered: Write, answer: unknown) => Write
  /** Numbers from 0 up to 1. Default `Math.random`. */
  readonly random?: () => number
}

export interface OutboxState {
  /** What waits for an answer, in the order in which it is sent. */
  readonly pending: readonly Write[]
  readonly failed: readonly FailedWrite[]
  /** A request is under way, in whichever tab. */
  readonly sending: boolean
  /** Whether what waits would outlive this page. */
  readonly durable: boolean
}

export interface Outbox {
  /** The same in every tab of the user. */
  readonly state: Observable<OutboxState>
  /**
   * Takes a write at once: the state has it when this returns. It is stored beside. Throws
   * `OUTBOX_FULL`, and takes nothing, when 1,000 writes or 5 MiB are pending. Listeners are
   * notified when the state is read, or else in a microtask.
   */
  add(write: Omit<Write, 'key' | 'at'>): Write
  /**
   * Takes back a write, and those to records that it would have made: the state leaves them out
   * when this returns. Resolves with true if it was never sent, and never will be. Else they are
   * back: another tab was faster.
   */
  cancel(key: string): Promise<boolean>
  /** Moves a write that is being retried to the failed list, as stalled. */
  abandon(key: string): void
  /** Saves synchronously what is not stored yet: the page is closing. */
  leave(): void
  /** Sends a failed write again, with another input and `before` if given. */
  retry(key: string, input?: unknown, before?: Write['before']): void
  /**
   * Forgets a failed write. Resolves when that is on disk with all that was written before, or is
   * known to stay in memory.
   */
  discard(key: string): Promise<void>
  /** Tries now: the network is back, or a token has come. */
  wake(): void
  /** Ends this tab's part. What waits stays for the others, and for the next page. */
  close(): void
  /** Forgets all writes, in all tabs. */
  clear(): void
}
