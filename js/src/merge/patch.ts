// Changes the page. A patch first collects its steps, and touches no node until it is applied, so a
// form that cannot be changed whole is not changed at all.
//
// New HTML is compared with the copy, and only the differences are made on the twins. For example,
// a menu that a script has opened stays open, because the server has not changed its class.
//
// The copy too gets only the differences. In Chromium, each insertion into a document takes time
// for each of its forms, so rebuilding a table with a form in each row would take quadratic time.
import { defaultValue, FIELD, fieldsIn, HIDDEN, textOf } from './fields.js'
import { childrenOf, isElement, isRow, isTarget, ROW } from './identity.js'
import { type Arrangement, List } from './list.js'
import {
  changedAttributes,
  childHolding,
  contentOf,
  detach,
  markupOf,
  newValueOf,
  place,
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

/** The changes that can safely be made for one new version. */
export class Patch {
  /** The forms and fields of the copy that keep their old version, although they are no work. */
  readonly refused: Element[] = []
  /** Whether applying the patch has left something in the page that may be out of date. */
  hasLeftover = false
  /** If this is false, the patch has no steps, and the whole page is only offered. */
  isSafe: boolean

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
    this.isSafe = work.isCertain && !isOtherRoot && !isTied
    if (this.isSafe) this.#update(copy.root, next)
    // The comparison may have found a reason of its own.
    if (!this.isSafe) {
      this.#steps.length = 0
      this.#skip(contentOf(copy.root) !== contentOf(next))
    }
    this.#skip(this.#hasUndoneSwap())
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

  /**
   * Reports whether a script has swapped a record after a write that somebody else has since
   * undone. The server then sends what the copy has, and the page shows something else.
   */
  #hasUndoneSwap(): boolean {
    const { copy, heirs } = this.#versions
    const stateOf = (row: Element) => [textOf(row), ...fieldsIn(row).filter(isShown).map(defaultValue)].join()
    const isShown = (field: Element) => !field.matches(HIDDEN)
    return [...copy.root.querySelectorAll(`${ROW},[id],[class]`)].some((old) => {
      const swapped = copy.swappedFor(old)
      const next = swapped && !this.#work.isIn(swapped) && heirs.of(old)
      return next && markupOf(old) === markupOf(next) && stateOf(swapped) !== stateOf(next)
    })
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
      const hasSameText = textOf(live) !== '' && textOf(live) === textOf(next)
      this.#skip(markupOf(old) !== markupOf(next) && !hasSameText)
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
    const list = new List(oldParent, newParent, this.#versions)
    if (list.isRewritten) {
      this.#updateRewritten(oldParent, newParent)
      return
    }
    const freedom = list.freedom(this.#work)
    if (freedom === 'free') this.#updateList(list)
    else this.#skip(list.differs)
    if (freedom === 'frozen') this.isSafe = false
    if (freedom === 'in-place') for (const [next, old] of list.pairs) this.#update(old, next)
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

  #updateList(list: List): void {
    const arrangement = list.arrange()
    for (const [next, old] of arrangement.kept) this.#update(old, next)
    this.#skip(arrangement.hasLeftover)
    if (arrangement.hasChanged) this.#step(() => this.#rearrange(list, arrangement))
  }

  /** Gives a list the new version's children: the `kept` ones, and new ones for the others. */
  #rearrange(list: List, { kept, obsolete, hasLeftover }: Arrangement): void {
    const { copy } = this.#versions
    const { oldParent, newParent, unmoved } = list
    const live = copy.twinOf(oldParent)
    this.hasLeftover ||= hasLeftover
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
      previous = childHolding(live, twin) ?? list.standInFor(node) ?? previous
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
