// Refreshes the regions of Livewire.
//
// A component's refresh renders neither its children nor its islands. So a region is refreshed in
// two steps. Its own component comes first, which removes the children of deleted rows: their
// refresh would fail with 404. The remaining children follow. The component joins that request too,
// so that its ticket covers what they read.
import type { Answer } from '../../refetch/answers.js'
import { NO_TICKET } from '../../refetch/signals.js'
import { reportMistake } from '../../util/development.js'
import { islandOf, skippedIslands } from './islands.js'
import { bindingsOf } from './livewire-input.js'
import { send, type Target, wireOf } from './livewire-request.js'
import { COMPONENT, isLost, type PageNotice, REGION } from './refresh.js'

/** Livewire 4 refuses a request with over 200 components. */
const BATCH = 100

/** A component or an island, which Livewire renders as a whole. */
export interface Part extends Target {
  /** The component's root, or the island's first comment. */
  readonly node: Node
}

/** Returns the part that renders an element, if Livewire does. */
export function partOf(element: Element): Part | undefined {
  const component = element.closest(COMPONENT)
  if (!component) return undefined
  const island = islandOf(element, component)
  return { component, island: island?.name, node: island?.start ?? component }
}

type Refresh = () => Promise<Answer | undefined>

/** The parts of a page that have tickets. */
export class LivewireParts {
  readonly #refreshes = new WeakMap<Node, Refresh>()
  readonly #pay: () => void
  readonly #notice: PageNotice

  /** `pay` charges the page's budget for each request after the first one of a refresh. */
  constructor(pay: () => void, notice: PageNotice) {
    this.#pay = pay
    this.#notice = notice
  }

  /** Returns the refresh for the regions of a part. Nested parts share that of the outermost. */
  refreshOf(regions: readonly Element[]): Refresh {
    const part = outermostPart(regions[0] as Element)
    // The console names a view by its function.
    const refreshLivewire = () => this.#refresh(part)
    const refresh = this.#refreshes.get(part.node) ?? refreshLivewire
    this.#refreshes.set(part.node, refresh)
    return refresh
  }

  async #refresh(part: Part): Promise<Answer | undefined> {
    const before = ticketsOf(part)
    const dataBefore = new Map([part, ...innerParts(part)].map(({ component }) => [component, dataOf(component)]))
    const failure = await send([part])
    if (failure && isLost(failure.status)) this.#notice.reloadFor(part.node)
    if (failure) return failure
    this.#notice.noteServed(part.node)
    nameWhatStays(part, before)
    const inner = innerParts(part)
    for (let index = 0; index < inner.length; index += BATCH) {
      this.#pay()
      const failure = await send([part, ...inner.slice(index, index + BATCH)])
      if (!failure) continue
      // The children are out of date, so the new ticket must not count.
      for (const region of regionsOf(part)) region.setAttribute('data-tidewire', NO_TICKET)
      return failure
    }
    for (const [component, data] of dataBefore) nameKeptProperties(component, data)
    return undefined
  }
}

function outermostPart(region: Element): Part {
  const outer = region.parentElement?.closest(REGION)
  return outer?.closest(COMPONENT) ? outermostPart(outer) : (partOf(region) as Part)
}

function regionsOf({ component, node }: Part): Element[] {
  const all = [component, ...component.querySelectorAll(REGION)]
  return all.filter((element) => element.matches(REGION) && partOf(element)?.node === node)
}

const ticketsOf = (part: Part) => regionsOf(part).map((region) => region.getAttribute('data-tidewire'))

/** Returns the components, and the islands with a ticket, inside a part's regions. */
function innerParts(outer: Part): Part[] {
  const parts = new Map<Node, Part>()
  for (const element of regionsOf(outer).flatMap((region) => [...region.querySelectorAll(`${COMPONENT},${REGION}`)])) {
    const part = partOf(element) as Part
    const isPlaceholder = wireOf(part.component)?.__instance.snapshot.memo.lazyLoaded === false
    if (part.node !== outer.node && !isPlaceholder) parts.set(part.node, part)
  }
  return [...parts.values()]
}

/** Tells the developer what a successful refresh has left as it was. */
function nameWhatStays(part: Part, before: readonly (string | null)[]): void {
  const instance = wireOf(part.component)?.__instance
  if (!instance) return
  const { name, effects } = instance
  const report = (what: string) => reportMistake(`in the Livewire component ${name}, ${what}`)
  if (ticketsOf(part).some((ticket) => ticket !== NO_TICKET && before.includes(ticket))) {
    report('an element with data-tidewire is not refreshed; is it inside wire:ignore?')
  }
  const followed = [...part.component.querySelectorAll(REGION)].map((region) => partOf(region)?.island)
  for (const island of skippedIslands(effects.html ?? '')) {
    if (!followed.includes(island)) report(`the island ${island} is not refreshed; put data-tidewire inside it`)
  }
}

const dataOf = (component: Element) => wireOf(component)?.__instance.snapshot.data

/** Tells the developer which properties a refresh has not read again. */
function nameKeptProperties(component: Element, before: ReturnType<typeof dataOf>): void {
  const instance = wireOf(component)?.__instance
  if (!instance) return
  const { data, memo } = instance.snapshot
  const report = (what: string) =>
    reportMistake(`in the Livewire component ${instance.name}, ${what} in render() or in a computed property`)
  // The value of a form's field is meant to stay.
  const fields = bindingsOf(component).map(({ value }) => value.split('.')[0])
  for (const [property, value] of Object.entries(data)) {
    // A snapshot has each collection of models as a pair, with this mark in its second half.
    if (Object(value)[1]?.s === 'elcln') report(`the property ${property} gets no new rows; read them`)
    if (!memo.tidewireMounted?.includes(property) || fields.includes(property)) continue
    const isKept = JSON.stringify(value) === JSON.stringify(before?.[property])
    if (isKept) report(`the property ${property} keeps its value from mount(); if that is from the database, read it`)
  }
}
