import type { Client } from '../../client/client.js'
import { type PagedQuery, type PagedState, paginate } from '../../client/paginate.js'
import type { ChatOptions } from './chat-types.js'

/** The sizes that are tried in turn when a page of the declared size is too large. */
const SMALLER_SIZES = [16, 4, 2, 1]

type State = PagedState<unknown>

/** Follows the query of a chat, in smaller pages if its rows are too large for the usual ones. */
export class ChatPages {
  current: PagedQuery<unknown>
  readonly #client: Client
  readonly #query: ChatOptions['query']
  readonly #listener: (state: State) => void
  #sizes = [...SMALLER_SIZES]
  #unsubscribe: (() => void) | undefined
  /** The query with pages of the declared size. */
  readonly #declared: PagedQuery<unknown>
  /** The row at which the reader was when older ones did not fit. */
  #anchor: object | undefined

  constructor(client: Client, { query, initial }: ChatOptions, listener: (state: State) => void) {
    this.#client = client
    this.#query = query
    this.#listener = listener
    this.#declared = paginate(client, query, { initial })
    this.current = this.#declared
  }

  start(): void {
    const pages = this.current
    this.#unsubscribe = pages.subscribe((state) => {
      if (pages === this.current) this.#take(state)
    })
  }

  stop(): void {
    this.#unsubscribe?.()
    this.#unsubscribe = undefined
  }

  #take(state: State): void {
    const code = state.error?.code
    if (code === 'RESULT_TOO_LARGE' && this.#sizes.length) {
      if (state.status !== 'refused') this.#anchor = state.rows.at(-1) as object | undefined
      const input = { ...(this.#query.input as object), limit: undefined, pageSize: this.#sizes.shift() }
      this.#switchTo(paginate(this.#client, { ...this.#query, input }))
    } else if (code === 'INPUT_INVALID' && this.current !== this.#declared) {
      // The query has no pages, or the server has no smaller ones. The first error is the true one.
      this.#sizes = []
      this.#anchor = undefined
      this.#switchTo(this.#declared)
    } else if (this.#anchor && state.rows.length) {
      const anchor = this.#anchor
      this.#anchor = undefined
      this.#listener(state)
      queueMicrotask(() => this.current.jumpTo(anchor))
    } else this.#listener(state)
  }

  /** A listener may be called before `subscribe` has returned, so this waits for that. */
  #switchTo(pages: PagedQuery<unknown>): void {
    this.current = pages
    queueMicrotask(() => {
      if (!this.#unsubscribe) return
      this.stop()
      this.start()
    })
  }
}
