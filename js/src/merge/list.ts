// Decides what may become of the children of one element, given what scripts have done to them.
// Nothing here changes a node.
import { FIELD } from './fields.js'
import { childrenOf, isElement, isRecord, isRow, kindOf, type Pairs, ROW, StandIns } from './identity.js'
import { isContent, markupOf, unmovedOf } from './nodes.js'
import type { Versions, Work } from './work.js'

const CONTROL = `form,button,${FIELD}`

/**
 * How far a list may change:
 *
 * - `free`: it gets the new version's children.
 * - `in-place`: its children are updated, but it gains, loses and moves none.
 * - `frozen`: nothing in the page changes, because that would put a control beside another record.
 */
export type Freedom = 'free' | 'in-place' | 'frozen'

/** What becomes of the children of a free list. */
export interface Arrangement {
  /** The children that stay. The new version's other children are added. */
  readonly kept: Pairs
  /** The nodes that leave the page: twins, and scripts' versions of the server's records. */
  readonly obsolete: ReadonlySet<Node>
  /** Whether an element stays that the server no longer sends, and that may be out of date. */
  readonly hasLeftover: boolean
  /** Whether a child is added, removed or moved. */
  readonly hasChanged: boolean
}

/** The children of one element: in the copy, in the new version, and the ones from scripts. */
export class List {
  readonly oldParent: Element
  readonly newParent: Element
  readonly pairs: Pairs
  /** The paired elements of the copy that have kept their order. */
  readonly unmoved: ReadonlySet<Node>
  /** Whether a script has put other content in place of all the server's. */
  readonly isRewritten: boolean

  readonly #versions: Versions
  readonly #paired: ReadonlySet<Node>
  /** Whether the new version has an element that the old one lacks. */
  readonly #gains: boolean
  /** The children in the page that are not the server's. */
  readonly #strangers: readonly ChildNode[]
  /** The strangers that show none of the server's records. */
  readonly #unknown: Set<Node>
  readonly #standIns: StandIns

  constructor(oldParent: Element, newParent: Element, versions: Versions) {
    const { copy, heirs } = versions
    const served = [...oldParent.childNodes].filter(isContent)
    const twins = new Set<Node>(served.map((old) => copy.twinOf(old)))
    const focused = served.find((old) => copy.twinOf(old).contains(document.activeElement))
    this.oldParent = oldParent
    this.newParent = newParent
    this.pairs = heirs.pairsIn(oldParent)
    this.unmoved = unmovedOf(oldParent, newParent, this.pairs, focused)
    this.#versions = versions
    this.#paired = new Set(this.pairs.values())
    this.#gains = childrenOf(newParent).some((next) => !this.pairs.has(next))
    this.#strangers = [...copy.twinOf(oldParent).childNodes].filter((child) => !twins.has(child) && isContent(child))
    this.#standIns = new StandIns(this.#strangers.filter(isElement))
    this.#unknown = new Set(this.#strangers)
    for (const one of this.#strangers.length ? [oldParent, newParent].flatMap(childrenOf) : []) {
      for (const standIn of this.#standIns.of(one)) this.#unknown.delete(standIn)
    }
    const isSwappedByRecord = this.#strangers.length === twins.size && !this.#unknown.size
    const hasLostAll = twins.size > 0 && [...twins].every((twin) => !twin.isConnected)
    this.isRewritten = hasLostAll && this.#strangers.length > 0 && !isSwappedByRecord
  }

  /** Whether the new version has other children, or another order, apart from white space. */
  get differs(): boolean {
    const loses = [...this.oldParent.childNodes].some((old) => !this.#paired.has(old) && isContent(old))
    const gains = [...this.newParent.childNodes].some((next) => !this.pairs.has(next) && isContent(next))
    return loses || gains || this.unmoved.size < childrenOf(this.oldParent).length
  }

  freedom(work: Work): Freedom {
    const widgets = this.#replacedWidgets()
    if (!widgets.length && !this.#isForeign(work)) return 'free'
    // A card that has left such a column for the next one would show twice.
    if (widgets.some((old) => old.querySelector(ROW))) return 'frozen'
    // The one card of a queue would get the next record's heading above the last one's buttons.
    const acts = (old: Element) => old.matches(CONTROL) || old.querySelector(CONTROL) !== null
    const isStranded = (old: Element) => !this.#paired.has(old) && !isRecord(old) && acts(old)
    return this.#gains && childrenOf(this.oldParent).some(isStranded) ? 'frozen' : 'in-place'
  }

  /** Returns the child in the page that a script has swapped for the twin of a node. */
  standInFor(old: Node): Element | undefined {
    return isElement(old) ? this.#standIns.of(old).find(({ isConnected }) => isConnected) : undefined
  }

  arrange(): Arrangement {
    const { copy, first } = this.#versions
    const obsolete = new Set<Node>()
    /** Marks a script's version of a record for removal, and reports whether there is one. */
    const takeStandIn = (served: Node): boolean => {
      const standIn = isElement(served) && this.#standIns.of(served).find((one) => !obsolete.has(one))
      if (standIn) obsolete.add(standIn)
      return Boolean(standIn)
    }

    const kept: Pairs = new Map()
    for (const next of this.newParent.childNodes) {
      const old = this.pairs.get(next)
      if (!old) {
        takeStandIn(next)
        continue
      }
      // A script has swapped this row, and the server has changed it since the copy was made.
      const isSwapped = !copy.twinOf(old).isConnected && markupOf(old) !== markupOf(next)
      const isReplaced = isSwapped && (takeStandIn(next) || takeStandIn(old))
      if (!isReplaced) kept.set(next, old)
    }

    const news = childrenOf(this.newParent)
    let hasLeftover = false
    for (const old of this.oldParent.childNodes) {
      if (this.#paired.has(old)) continue
      const twin = copy.twinOf(old)
      const leftover = isElement(old) && twin.isConnected && first.leftoverOf(old, news, this.#gains)
      hasLeftover ||= leftover === 'unknown'
      if (!leftover) obsolete.add(twin)
      if (!twin.isConnected) takeStandIn(old)
    }

    const hasMoved = [...kept.values()].some((old) => isElement(old) && !this.unmoved.has(old))
    const keepsAll = [this.oldParent, this.newParent].every(({ childNodes }) => childNodes.length === kept.size)
    return { kept, obsolete, hasLeftover, hasChanged: hasMoved || !keepsAll }
  }

  /**
   * Reports whether a script has added to a list what the server does not send: a text, further
   * rows, or a form in place of a row. The server's rows then have no certain place among them.
   */
  #isForeign(work: Work): boolean {
    if (!this.#strangers.length) return false
    const kinds = new Set(childrenOf(this.newParent).map(kindOf))
    const isItem = (one: Element) => isRow(one) || (one.hasAttribute('class') && kinds.has(kindOf(one)))
    return this.#strangers.some((one) => !isElement(one) || (this.#unknown.has(one) ? isItem(one) : work.isIn(one)))
  }

  /**
   * Returns the parts of the layout that would be replaced, although a script has drawn in them or
   * has swapped them. Their successors would stay as served, and may differ only in a random id.
   */
  #replacedWidgets(): Element[] {
    const { copy } = this.#versions
    if (!this.#gains) return []
    const isDrawn = (old: Element) => (copy.twinOf(old).isConnected ? copy.hasWidget(old) : this.#unknown.size > 0)
    // The columns of a board look like records, and their cards may live on.
    const isLayout = (old: Element) => !isRecord(old) || (!isRow(old) && old.querySelector(ROW) !== null)
    return childrenOf(this.oldParent).filter((old) => !this.#paired.has(old) && isLayout(old) && isDrawn(old))
  }
}
