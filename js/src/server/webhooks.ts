import type { Exchange, WebhookEvent } from './callbacks.js'
import { Lane, Run, within } from './webhook-runs.js'

/** The body of a webhook request. Its events lack `partition` and `epoch`. */
export interface EventsBody {
  readonly partition: number
  readonly epoch: string
  readonly events: readonly WebhookEvent[]
}

// Shares of the time for which the server waits. The rest is for the network.
/** No event starts that is expected to end after this. */
const WORK_SHARE = 0.8
/** A callback that is still running now no longer delays the response. */
const RESPONSE_SHARE = 0.9

/** Delivers the webhook requests of one handler. */
export class Webhooks {
  readonly #lanes = new Map<number, Lane>()

  /** Delivers events one at a time. It stops at the first that fails, so that none is skipped. */
  async deliver<Context>(body: EventsBody, exchange: Exchange<Context>): Promise<Response> {
    if (!exchange.callbacks.webhook) {
      const detail = 'the server sends webhooks, but the handler has no webhook callback'
      exchange.report(new Error(`tidewire: ${detail}`))
      return Response.json({ detail }, { status: 501 })
    }
    const lane = this.#lanes.get(body.partition) ?? new Lane()
    this.#lanes.set(body.partition, lane)
    return new Delivery(body, exchange, lane).respond()
  }
}

/** How the work on a request has ended. */
type Ending = 'complete' | 'stopped' | 'failed'

/** One webhook request. */
class Delivery<Context> {
  readonly #body: EventsBody
  readonly #exchange: Exchange<Context>
  readonly #lane: Lane
  readonly #run: Run
  /**
   * For how many milliseconds the server waits. A server that does not say so takes any 2xx status
   * for all events, and its budget is infinite here.
   */
  readonly #budget: number

  constructor(body: EventsBody, exchange: Exchange<Context>, lane: Lane) {
    this.#body = body
    this.#exchange = exchange
    this.#lane = lane
    this.#run = new Run({ epoch: body.epoch, first: body.events[0]?.seq ?? 0, last: body.events.at(-1)?.seq ?? 0 })
    const timeout = Number(exchange.source.headers.get('tidewire-timeout'))
    this.#budget = timeout > 0 ? timeout : Number.POSITIVE_INFINITY
  }

  async respond(): Promise<Response> {
    let ending: Ending | undefined
    const work = this.#work().then((result) => {
      ending = result
    })
    if (this.#acknowledgesParts) await within(this.#budget * RESPONSE_SHARE - this.#elapsed, work)
    // A response is of no use until an event is done.
    if (!this.#acknowledgesParts || this.#run.handled === undefined) await work
    if (ending === 'complete') return new Response(null, { status: 204 })
    if (ending === undefined) this.#run.abandoned = true
    const acknowledgedSeq = this.#acknowledgesParts ? this.#run.handled : undefined
    if (ending === 'failed') {
      return Response.json({ detail: "the handler failed; see the backend's log", acknowledgedSeq }, { status: 500 })
    }
    if (acknowledgedSeq !== undefined) return Response.json({ acknowledgedSeq })
    return Response.json({ detail: 'the request was given up before its events were handled' }, { status: 503 })
  }

  get #acknowledgesParts(): boolean {
    return Number.isFinite(this.#budget)
  }

  get #elapsed(): number {
    return performance.now() - this.#exchange.began
  }

  get #isAbandoned(): boolean {
    return this.#run.abandoned || this.#exchange.request.signal.aborted || this.#elapsed >= this.#budget
  }

  async #work(): Promise<Ending> {
    await this.#lane.enter(this.#run)
    try {
      return await this.#handleEvents()
    } catch (error) {
      this.#exchange.report(error)
      return 'failed'
    } finally {
      this.#lane.leave(this.#run, !this.#isAbandoned)
    }
  }

  async #handleEvents(): Promise<Ending> {
    const { partition, epoch, events } = this.#body
    const { webhook } = this.#exchange.callbacks
    const run = this.#run
    let slowest = 0
    for (const event of events) {
      if (!this.#lane.has(epoch, event.seq)) {
        const outOfTime = run.handled !== undefined && this.#elapsed + slowest > this.#budget * WORK_SHARE
        if (outOfTime || this.#isAbandoned) return 'stopped'
        run.busySince = performance.now()
        await webhook?.({ ...event, partition, epoch }, this.#exchange.source)
        slowest = Math.max(slowest, performance.now() - run.busySince)
      }
      run.handled = event.seq
    }
    return 'complete'
  }
}
