// Refreshes the pages of Inertia 2 and 3.
import { noteSaved, watchEdits } from '../../merge/edits.js'
import { type Answer, toJson } from '../../refetch/answers.js'
import type { SignalSource } from '../../refetch/refresher.js'
import { whenChanged } from '../../refetch/when-changed.js'
import { ComponentProps, type InertiaPage, urlOf } from './inertia-page.js'
import { HEADERS, isLost, type LaravelOptions, LIVE, PageNotice } from './refresh.js'
import { outlastSession } from './session.js'

/** The parts of Inertia's router that {@link keepInertiaFresh} uses. */
export interface InertiaRouter {
  on(name: 'navigate' | 'success', listener: (event: CustomEvent) => void): () => void
  reload(options: object): void
}

/** Reloads a page with the prop `tidewire` when its rows change. Call it before Inertia starts. */
export function keepInertiaFresh(source: SignalSource, router: InertiaRouter, options: LaravelOptions = {}): void {
  outlastSession(source)
  watchEdits()
  new InertiaPages(source, router, options).listen()
}

interface Failure {
  readonly status: number
  readonly headers: Record<string, string>
}

const UNREACHABLE: Failure = { status: 503, headers: {} }

/** A refresh that is under way. */
interface Reload {
  readonly url: string | undefined
  cancel(): void
  fail(response: Failure): void
}

/** Follows the ticket of whichever page is shown. */
class InertiaPages {
  readonly #source: SignalSource
  readonly #router: InertiaRouter
  readonly #options: LaravelOptions
  readonly #components = new Map<string, ComponentProps>()
  #page: InertiaPage | undefined
  /** It is created when first needed, because a server that renders the page has no document. */
  #notice: PageNotice | undefined
  #reload: Reload | undefined
  /** Whether a page without validation errors has arrived since a visit last began or ended. */
  #hasSucceeded = false
  #stop = () => {}

  constructor(source: SignalSource, router: InertiaRouter, options: LaravelOptions) {
    this.#source = source
    this.#router = router
    this.#options = options
  }

  listen(): void {
    // Each version of Inertia declares other events, and ignores the names that it lacks.
    const on = (name: string, listener: (event: CustomEvent) => void) => this.#router.on(name as 'success', listener)
    on('beforeUpdate', ({ detail }) => this.#receive(detail.page))
    on('navigate', ({ detail }) => this.#follow(detail.page))
    on('success', ({ detail }) => {
      this.#hasSucceeded = true
      this.#follow(detail.page)
    })
    // A page with validation errors is no success, and this event of Inertia 2 lacks the page.
    on('error', () => {
      this.#hasSucceeded = false
      if (this.#page) this.#follow(this.#page)
    })
    on('start', () => {
      this.#hasSucceeded = false
    })
    on('finish', ({ detail: { visit } }) => {
      const input = visit.data instanceof FormData ? [...visit.data.values()] : visit.data
      if (this.#hasSucceeded && visit.method !== 'get') noteSaved(() => toJson(input))
      this.#hasSucceeded = false
    })
    // Inertia 2 has these events in place of the options `onHttpException` and `onNetworkError`.
    on('exception', (event) => {
      if (!event.detail.exception.config?.headers?.[LIVE]) return
      event.preventDefault()
      this.#reload?.fail(UNREACHABLE)
    })
    on('invalid', (event) => {
      if (!event.detail.response.config?.headers?.[LIVE]) return
      event.preventDefault()
      this.#reload?.fail(event.detail.response)
    })
  }

  #receive(page: InertiaPage): void {
    this.#page = page
    // A late response would undo the user's filter.
    if (this.#reload?.url !== urlOf(page)) this.#reload?.cancel()
  }

  #follow(page: InertiaPage): void {
    this.#page = page
    this.#notice?.noteServed(document)
    const { tidewire: _, ...data } = page.props
    const ticket = this.#propsOf(page).show(page)
    this.#stop()
    this.#stop = whenChanged(this.#source, ticket, this.refreshInertia, { ...this.#options, data })
  }

  #propsOf({ component }: InertiaPage): ComponentProps {
    const props = this.#components.get(component) ?? new ComponentProps()
    this.#components.set(component, props)
    return props
  }

  /** Resolves when the reload has ended, with the response if that is an error. */
  readonly refreshInertia = () => new Promise<Answer | undefined>((resolve) => this.#start(resolve))

  #start(resolve: (answer: Answer | undefined) => void): void {
    const shown = this.#page as InertiaPage
    const { only } = this.#propsOf(shown)
    const fail = ({ status, headers }: Failure): false => {
      if (isLost(status)) {
        this.#notice ??= new PageNotice()
        this.#notice.reloadFor(document)
      }
      resolve({ status, headers: new Headers(headers) })
      // The refresh is repeated, so the user needs no dialog.
      return false
    }
    const reload: Reload = { url: urlOf(shown), cancel() {}, fail }
    const end = () => {
      if (this.#reload === reload) this.#reload = undefined
    }
    this.#reload = reload
    this.#router.reload({
      // React's `Deferred` in Inertia 2 unmounts its children if it finds its prop in this list, so
      // the names are joined, as in the header. Inertia 3 has to find a rescued prop, to clear it.
      ...(only && { only: [only.join(','), ...(shown.rescuedProps ?? [])] }),
      headers: HEADERS,
      onCancelToken({ cancel }: Pick<Reload, 'cancel'>) {
        reload.cancel = cancel
      },
      onBeforeUpdate: (page: InertiaPage) => {
        end()
        this.#propsOf(page).refreshed(page, only)
        // Only the response to a submission has its validation errors.
        const errors = this.#page?.props.errors
        if (errors && page.component === shown.component) page.props.errors = errors
      },
      onHttpException: fail,
      onNetworkError: () => fail(UNREACHABLE),
      onFinish() {
        end()
        resolve(undefined)
      },
    })
  }
}
