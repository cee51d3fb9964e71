// Decides which props of an Inertia page a refresh asks for, and whether its ticket covers them.
import { STREAMED } from '../../refetch/attempt.js'
import { NO_TICKET } from '../../refetch/signals.js'
import { reportMistake } from '../../util/development.js'

/** The parts of Inertia's page object that decide about a refresh. */
export interface InertiaPage {
  readonly component: string
  readonly url?: string
  readonly props: { tidewire?: string; errors?: object } & Record<string, unknown>
  readonly scrollProps?: object
  readonly mergeProps?: readonly string[]
  readonly prependProps?: readonly string[]
  readonly deepMergeProps?: readonly string[]
  readonly deferredProps?: Record<string, readonly string[]>
  readonly initialDeferredProps?: Record<string, readonly string[]>
  readonly rescuedProps?: readonly string[]
  readonly onceProps?: Record<string, { readonly prop: string }>
}

/** What the response with a ticket has read. */
interface Covered {
  readonly ticket: string | undefined
  readonly url: string | undefined
  readonly names: ReadonlySet<string>
}

/** What is known about one component's props, since a partial reload does not describe them. */
export class ComponentProps {
  /** Responses append to these props. A refresh would repeat their rows, or keep only one page. */
  readonly #lists = new Set<string>()
  /** Whether a full reload would drop a prop that the page has loaded later. */
  #hasLateProps = false
  #names: string[] = []
  #covered: Covered | undefined

  /** The props that a refresh asks for, unless it can reload all, which also brings new props. */
  get only(): string[] | undefined {
    return this.#lists.size || this.#hasLateProps ? this.#names : undefined
  }

  /** Notes that a page is the response to a refresh with these props, or with all. */
  refreshed(page: InertiaPage, only: readonly string[] | undefined): void {
    this.#covered = { ticket: page.props.tidewire, url: urlOf(page), names: new Set(only ?? Object.keys(page.props)) }
  }

  /** Learns from a page that is shown, and returns the ticket to wait for. */
  show(page: InertiaPage): string | undefined {
    const ticket = page.props.tidewire
    if (!ticket) return undefined
    this.#noteLists(page)
    const deferred = Object.values({ ...page.initialDeferredProps, ...page.deferredProps }).flat()
    const once = Object.values(page.onceProps ?? {}).map(({ prop }) => prop)
    const all = new Set([...Object.keys(page.props), ...deferred])
    this.#names = [...all].filter((name) => !this.#lists.has(rootOf(name)) && !once.includes(name))

    if (this.#covered?.ticket !== ticket) this.refreshed(page, undefined)
    const { url, names } = this.#covered as Covered
    const lacksProp = this.#names.some((name) => !names.has(name))
    this.#hasLateProps ||= lacksProp || deferred.length > 0
    // The rows of a filter or a deferred prop come without a ticket, which one refresh then gets.
    return (lacksProp || url !== urlOf(page)) && ticket !== NO_TICKET ? STREAMED : ticket
  }

  #noteLists({ component, scrollProps = {}, mergeProps = [], prependProps = [], deepMergeProps = [] }: InertiaPage) {
    for (const path of [...Object.keys(scrollProps), ...mergeProps, ...prependProps, ...deepMergeProps]) {
      const name = rootOf(path)
      this.#lists.add(name)
      reportMistake(
        `in the Inertia page ${component}, the prop ${name} is not refreshed, because it is scrolled or merged`,
      )
    }
  }
}

export const urlOf = (page: InertiaPage): string | undefined => page.url?.replace(/#.*/, '')
const rootOf = (path: string) => path.replace(/\..*/, '')
