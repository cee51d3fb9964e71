// Changes the page. A patch first collects its steps, and touches no node until it is applied, so a
// form that cannot be changed whole is not changed at all.
//
// New HTML is compared with the copy, and only the differences are made on the twins. For example,
// a menu that a script has opened stays open, because the server has not changed its class.
//
// The copy too gets only the differences. In Chromium, each insertion into a document takes time
// for each of its forms, so rebuilding a table with a form in each row would take quadratic time.
import type { Leftover } from './answer.js'
import { FIELD, fieldsIn, HIDDEN, textOf } from './fields.js'
import { childrenOf, isElement, isRecord, isRow, isTarget, kindOf, type Pairs, ROW, StandIns } from './identity.js'
import {
  changedAttributes,
  childHolding,
  contentOf,
  detach,
  isContent,
  markupOf,
  newValueOf,
  place,
  unmovedOf,
  updateAttribute,
} from './nodes.js'
import type { Versions, Work } from './work.js'

const KEPT = '[data-tidewire-keep],[data-turbo-permanent]'

/** What a patch has done to the lists of a page. */
export interface Applied {
  /** The new elements, without those inside them. */
  readonly added: Element[]
  /** The children that each changed list had before. */
  readonly before: Map<Element, readonly Element[]>
}

/** One change of the page and its copy. A step that only sets a hidden value is not visible. */
interface Step {
  readonly run: () => void
  readonly isVisible: boolean
}

/** The children of one element: in the copy, in the new version, and the ones from scripts. */
interface List {
  readonly oldParent: Element
  readonly newParent: Element
  readonly live: Element
  readonly pairs: Pairs
  /** The paired elements of the copy that have kept their order. */
  readonly unmoved: ReadonlySet<Node>
  readonly strangers: readonly ChildNode[]
  readonly standIns: StandIns
  /** The strangers that show no record of the server. */
  readonly unknown: ReadonlySet<Node>
}

/** The changes that can safely be made for one new version. */
export class Patch {
  /** The forms and fields of the copy that keep their old version, although they are no work. */
  readonly refused: Element[] = []
  /** Whether applying the patch has left something in the page that may be out of date. */
  hasLeftover = false

  readonly #versions: Versions
  readonly #work: Work
  readonly #steps: Step[] = []
  readonly #applied: Applied = { added: [], before: new Map() }
  /** How many changes cannot be made. */
  #skipped = 0

  constructor(versions: Versions, work: Work) {
    const { copy, next } = versions
    this.#versions = versions
    this.#work = work
    // The root cannot be replaced, so it must mean the same.
    const isRewritten = (name: string) => isTarget(name) && copy.root.hasAttribute(name) && next.hasAttribute(name)
    const isOtherRoot = changedAttributes(copy.root, next).some(isRewritten)
    // The parser ties the fields of `<tr><form>` to that form, and no copy does.
    const isTied = next.querySelector(':is(table,tbody,tr)>form:empty') !== null
    if (work.isCertain && !isOtherRoot && !isTied) this.#update(copy.root, next)
    else this.#skip(contentOf(copy.root) !== contentOf(next))
  }

  /** Whether the page will still lack a change, apart from those in held or refused forms. */
  get isPartial(): boolean {
    return this.#skipped > 0
  }

  get isVisible(): boolean {
    return this.#steps.some(({ isVisible }) => isVisible)
  }

  apply(): Applied {
    for (const { run } of this.#steps) run()
    return this.#applied
  }

  #step(run: () => void, isVisible = true): void {
    this.#steps.push({ run, isVisible })
  }

  /** Leaves something as it is. If it has changed, the page is then behind. */
  #skip(hasChanged = true): void {
    if (hasChanged) this.#skipped++
  }

  #update(old: ChildNode, next: ChildNode): void {
    const { copy, heirs, regions } = this.#versions
    const live = copy.twinOf(old)
    // `isEqualNode` ignores the content of a template.
    if (old.isEqualNode(next) && !(isElement(old) && old.querySelector('template'))) return
    if (isElement(old) && (this.#work.held.has(old) || old.matches(KEPT))) return

    if (!live.isConnected) {
      // What a script has taken out of the page, such as another page of a table, stays out.
      this.#skip(markupOf(old) !== markupOf(next))
    } else if (!(isElement(old) && isElement(next) && isElement(live))) {
      this.#step(() => {
        live.nodeValue = next.nodeValue
        old.nodeValue = next.nodeValue
      })
    } else if (regions.includes(live)) {
      this.#skip(contentOf(old) !== contentOf(next) && textOf(live) !== textOf(next))
    } else if (isRow(old) && heirs.hasSameShape(old) && !this.#work.isIn(live)) {
      this.#updateTokens(old, next)
    } else if (old.matches('audio,video,iframe')) {
      // A new address, even if only its signature differs, would restart it.
      this.#skip(markupOf(old) !== markupOf(next))
    } else if (old.matches(`form,${FIELD}`)) {
      this.#updateWhole(old, next)
    } else if (!this.#keepsEmptied(old, next)) {
      this.#updateElement(old, next)
    }
  }

  /** Updates a row in which nothing else has changed, without the work of matching its nodes. */
  #updateTokens(old: Element, next: Element): void {
    const tokens = next.querySelectorAll(HIDDEN)
    for (const [index, token] of old.querySelectorAll(HIDDEN).entries()) {
      if (!token.closest(KEPT)) this.#updateAttributes(token, tokens[index] as Element, ['value'])
    }
  }

  /** Updates all of a form or a field, or nothing of it. */
  #updateWhole(old: Element, next: Element): void {
    if (this.#outdatesWidget(old, next)) {
      this.refused.push(old)
      return
    }
    const stepsBefore = this.#steps.length
    const skippedBefore = this.#skipped
    this.#updateElement(old, next)
    if (this.#skipped === skippedBefore) return
    this.#steps.length = stepsBefore
    this.refused.push(old)
  }

  /**
   * Reports whether the server has changed a field that a script has taken over. Its widget would
   * go on to show, or to save, the old value.
   */
  #outdatesWidget(old: Element, next: Element): boolean {
    const taken = this.#versions.copy.takenFieldsIn(old)
    const served = new Set(taken.length ? fieldsIn(next).map(({ outerHTML }) => outerHTML) : [])
    return taken.some(({ outerHTML }) => !served.has(outerHTML))
  }

  /** Reports whether an element keeps a text that only the first response had. */
  #keepsEmptied(old: Element, next: Element): boolean {
    const isEmptied = !next.firstElementChild && !textOf(next) && textOf(old) !== ''
    const leftover = isEmptied && this.#versions.first.leftoverOf(old, [], false)
    this.#skip(leftover === 'unknown')
    return Boolean(leftover)
  }

  #updateElement(old: Element, next: Element): void {
    const live = this.#versions.copy.twinOf(old)
    const value = newValueOf(live, old, next)
    // Only the root can differ in its meaning.
    const names = changedAttributes(old, next).filter((name) => !isTarget(name))
    if (names.length) this.#updateAttributes(old, next, names)
    this.#updateChildren(old, next)
    if (value) this.#step(() => Object.assign(live, value))
  }

  #updateAttributes(old: Element, next: Element, names: readonly string[]): void {
    const live = this.#versions.copy.twinOf(old)
    const run = () => {
      for (const name of names) updateAttribute(live, old, next, name)
    }
    this.#step(run, !old.matches(HIDDEN))
  }

  #updateChildren(oldParent: Element, newParent: Element): void {
    const { copy, heirs } = this.#versions
    const live = copy.twinOf(oldParent)
    const served = [...oldParent.childNodes].filter(isContent)
    const twins = new Set<Node>(served.map((old) => copy.twinOf(old)))
    const strangers = [...live.childNodes].filter((child) => !twins.has(child) && isContent(child))
    if (strangers.length && twins.size && [...twins].every((twin) => !twin.isConnected)) {
      this.#updateRewritten(oldParent, newParent)
      return
    }
    const pairs = heirs.pairsIn(oldParent)
    const focused = served.find((old) => copy.twinOf(old).contains(document.activeElement))
    const unmoved = unmovedOf(oldParent, newParent, pairs, focused)
    const standIns = new StandIns(strangers.filter(isElement))
    const unknown = new Set<Node>(strangers)
    for (const one of strangers.length ? [oldParent, newParent].flatMap(childrenOf) : []) {
      for (const standIn of standIns.of(one)) unknown.delete(standIn)
    }
    const list: List = { oldParent, newParent, live, pairs, unmoved, strangers, standIns, unknown }
    if (this.#isForeign(list) || this.#replacesWidget(list)) this.#updateInPlace(list)
    else this.#updateList(list)
  }

  /**
   * What a script has put in place of all the server's content stays. The exceptions are content
   * that says the same as the new version, and a mere text, such as "3 minutes ago".
   */
  #updateRewritten(old: Element, next: Element): void {
    const live = this.#versions.copy.twinOf(old)
    if (contentOf(old) === contentOf(next)) return
    const isText = !live.firstElementChild && !next.firstElementChild
    const isSame = textOf(live) !== '' && textOf(live) === textOf(next)
    if (this.#work.isIn(live) || !(isText || isSame)) {
      this.#skip()
      return
    }
    this.#step(() => {
      this.#applied.before.set(live, childrenOf(live))
      old.replaceChildren(...[...next.childNodes].map((child) => this.#create(child)))
      live.replaceChildren(...[...old.childNodes].map((child) => this.#versions.copy.twinOf(child)))
    })
  }

  /**
   * Reports whether a script has added to a list what the server does not send: a text, further
   * rows, or a form in place of a row. The server's rows then have no certain place among them.
   */
  #isForeign({ newParent, strangers, unknown }: List): boolean {
    if (!strangers.length) return false
    const kinds = new Set(childrenOf(newParent).map(kindOf))
    const isItem = (one: Element) => isRow(one) || (one.hasAttribute('class') && kinds.has(kindOf(one)))
    return strangers.some((one) => !isElement(one) || (unknown.has(one) ? isItem(one) : this.#work.isIn(one)))
  }

  /**
   * Reports whether a part of the layout would be replaced that a script has drawn in, or has
   * replaced itself. Its successor would stay as served, and may differ only in a random id.
   */
  #replacesWidget({ oldParent, newParent, pairs, unknown }: List): boolean {
    const { copy } = this.#versions
    if (childrenOf(newParent).every((next) => pairs.has(next))) return false
    const paired = new Set(pairs.values())
    const isDrawn = (old: Element) => (copy.twinOf(old).isConnected ? copy.hasWidget(old) : unknown.size > 0)
    // The columns of a board look like records, and their cards may live on.
    const isLayout = (old: Element) => !isRecord(old) || (!isRow(old) && old.querySelector(ROW) !== null)
    return childrenOf(oldParent).some((old) => !paired.has(old) && isLayout(old) && isDrawn(old))
  }

  /** Updates the children that a list has, and neither adds, removes nor moves any. */
  #updateInPlace({ oldParent, newParent, pairs, unmoved }: List): void {
    const paired = new Set<Node>([...pairs].flat())
    const isUnpaired = (node: Node) => !paired.has(node) && isContent(node)
    const hasMoved = unmoved.size < childrenOf(oldParent).length
    this.#skip(hasMoved || [...oldParent.childNodes, ...newParent.childNodes].some(isUnpaired))
    for (const [next, old] of pairs) this.#update(old, next)
  }

  #updateList(list: List): void {
    const { copy, first } = this.#versions
    const { oldParent, newParent, pairs, unmoved, standIns } = list
    const obsolete = new Set<Node>()
    /** Marks a script's version of a record for removal, and reports whether there is one. */
    const takeStandIn = (served: Node): boolean => {
      const standIn = isElement(served) && standIns.of(served).find((one) => !obsolete.has(one))
      if (standIn) obsolete.add(standIn)
      return Boolean(standIn)
    }

    const kept: Pairs = new Map()
    for (const next of newParent.childNodes) {
      const old = pairs.get(next)
      const isSwapped = old && !copy.twinOf(old).isConnected && markupOf(old) !== markupOf(next)
      if (!old) takeStandIn(next)
      else if (!(isSwapped && (takeStandIn(next) || takeStandIn(old)))) kept.set(next, old)
    }
    for (const [next, old] of kept) this.#update(old, next)

    const paired = new Set(pairs.values())
    const news = childrenOf(newParent)
    const isReplaced = news.some((next) => !pairs.has(next))
    const leftovers: Leftover[] = []
    for (const old of oldParent.childNodes) {
      if (paired.has(old)) continue
      const twin = copy.twinOf(old)
      const leftover = isElement(old) && twin.isConnected && first.leftoverOf(old, news, isReplaced)
      if (leftover) leftovers.push(leftover)
      else obsolete.add(twin)
      if (!twin.isConnected) takeStandIn(old)
    }
    this.#skip(leftovers.includes('unknown'))

    const hasMoved = [...kept.values()].some((old) => isElement(old) && !unmoved.has(old))
    if (!hasMoved && kept.size === oldParent.childNodes.length && kept.size === newParent.childNodes.length) return
    this.#step(() => {
      this.hasLeftover ||= leftovers.includes('unknown')
      this.#rearrange(list, kept, obsolete)
    })
  }

  /** Gives a list the new version's children: the `kept` ones, and new ones for the others. */
  #rearrange({ oldParent, newParent, live, unmoved }: List, kept: Pairs, obsolete: ReadonlySet<Node>): void {
    const { copy } = this.#versions
    this.#applied.before.set(live, childrenOf(live))
    const keptOlds = new Set(kept.values())
    for (const node of obsolete) detach(node)
    for (const old of [...oldParent.childNodes]) if (!keptOlds.has(old)) detach(old)

    let previous: ChildNode | undefined
    let previousCopy: ChildNode | undefined
    let hasMoved = false
    for (const next of newParent.childNodes) {
      const old = kept.get(next)
      const node = old ?? this.#create(next)
      const twin = copy.twinOf(node)
      // A text moves with the element before it.
      if (isElement(next)) hasMoved = !old || !unmoved.has(old)
      if (!old || hasMoved) place(oldParent, node, previousCopy)
      // A twin that a script has put elsewhere stays there.
      if (!old || (hasMoved && twin.parentNode === live)) place(live, twin, previous)
      previous = childHolding(live, twin) ?? previous
      previousCopy = node
    }
  }

  #create(next: ChildNode): ChildNode {
    const { copy } = this.#versions
    const node = copy.add(next)
    if (isElement(node)) this.#applied.added.push(copy.twinOf(node))
    return node
  }
}
