// Brings the server's changes into a page, and leaves the work of its user and its scripts alone.
//
// A private copy holds the server's last HTML, and each of its nodes has a twin in the page. New
// HTML is compared with that copy, and only the differences are made on the twins. For example, a
// menu that a script has opened stays open, because the server has not changed its class.
//
// The copy too gets only the differences. In Chromium, each insertion into a document takes time
// for each of its forms, so rebuilding a table with a form in each row would take quadratic time.
import { acceptValues, editedScopes, watchEdits } from './edits.js'
import { undo } from './loading.js'
import { childrenOf, FLASH, HIDDEN, isRow, matchChildren, shapeOf, strandsTick, unmovedOf } from './match.js'
import {
  childHolding,
  contentOf,
  copyAttributes,
  detach,
  dropScripts,
  isItem,
  markupOf,
  mayBeMessage,
  namesakeIn,
  newValueOf,
  place,
  removeCopies,
  textOf,
  updateAttributes,
  updateEditor,
} from './nodes.js'

const KEPT = '[data-tidewire-keep],[data-turbo-permanent]'
/** Only the first response has a flash message, which stays for this long. */
export const FLASH_MS = 20_000
/**
 * The write before a redirect signals the next page, whose first merge then comes within this time.
 */
const EARLY_MS = 3000

/** Options of {@link Merge.apply}. */
export interface MergeOptions {
  /**
   * Says that the server has probably changed nothing. The first differences are then taken for the
   * work of scripts that ran before the copy was made, unless they concern texts or records.
   */
  readonly isCheck?: boolean
}

/**
 * Keeps one element of the page equal to the server's HTML, apart from forms that the user has
 * changed.
 */
export class Merge {
  /** The visible text of the server's last version. */
  text: string
  /** Whether a change waits, because it concerns a form that the user has changed. */
  isHolding = false
  /** The elements that the last call of `apply` has added to the page. */
  added: Element[] = []

  readonly #twins = new WeakMap<Node, ChildNode>()
  readonly #createdAt = performance.now()
  readonly #vanishedEarly = new WeakSet<Node>()
  readonly #copy: Element
  #isFirst = true
  /** These are set for one call of `apply`. */
  #edited: Element[] = []
  #isLearning = false

  /** Copies an element as it is, but for the changes that scripts are known to have made. */
  constructor(live: Element, changes: readonly MutationRecord[] = []) {
    watchEdits()
    // In a document of its own, the copy loads no images and runs no custom elements.
    const inert = document.implementation.createHTMLDocument()
    const copies = new Map<Node, Node>()
    const copyOf = (node: Node): Node => {
      const known = copies.get(node)
      if (known) return known
      const copy = inert.importNode(node)
      copies.set(node, copy)
      this.#twins.set(copy, node as ChildNode)
      for (const child of node.childNodes) if (!copies.has(child)) copy.appendChild(copyOf(child))
      return copy
    }
    this.#copy = copyOf(live) as Element
    // A template's content is no child, and the document cannot be copied.
    for (const template of live.querySelectorAll('template')) {
      Object(copyOf(template)).content.append(inert.importNode(template.content, true))
    }
    undo(
      changes.filter(({ target }) => target !== document),
      copyOf,
    )
    dropScripts(this.#copy)
    this.text = textOf(this.#copy)
  }

  /**
   * Merges a new version, from which it only removes the scripts. Apply it again when `isHolding`
   * may have ended.
   */
  apply(next: Element, { isCheck = false }: MergeOptions = {}): void {
    dropScripts(next)
    this.text = textOf(next)
    this.isHolding = false
    this.added = []
    this.#edited = editedScopes()
    this.#isLearning = this.#isFirst && isCheck
    this.#update(this.#copy, next)
    this.#isFirst = false
    acceptValues(this.#edited)
  }

  #link(copy: Node, live: ChildNode): void {
    this.#twins.set(copy, live)
    let twin = live.firstChild
    for (let child = copy.firstChild; child && twin; child = child.nextSibling) {
      this.#link(child, twin)
      twin = twin.nextSibling
    }
  }

  #twinOf(copy: Node): ChildNode {
    return this.#twins.get(copy) as ChildNode
  }

  #hasEdits(live: Node): boolean {
    return this.#edited.some((scope) => live.contains(scope))
  }

  /** Reports whether the user has changed a field in a node, or is about to type there. */
  #isInUse(live: Node): boolean {
    const focused = document.activeElement
    return this.#hasEdits(live) || (live.contains(focused) && Boolean(focused?.matches(':read-write')))
  }

  /** Makes a node's changes on its twin. The copy keeps the version that the twin then shows. */
  #update(old: ChildNode, next: ChildNode): void {
    if (old.isEqualNode(next) || (old instanceof Element && old.matches(KEPT))) return
    if (this.#isFlash(old) && textOf(old) && !textOf(next)) return
    const live = this.#twinOf(old)
    const isTicked = old instanceof Element && strandsTick(old, next as Element, this.#editedIn(old))
    if (isTicked || this.#outdatesEditor(old, next) || this.#edited.includes(live as Element)) {
      // A new token against forgery is nothing that the user waits for.
      this.isHolding ||= markupOf(old) !== markupOf(next)
    } else if (!(old instanceof Element && next instanceof Element)) {
      live.nodeValue = next.nodeValue
      old.nodeValue = next.nodeValue
    } else if (isRow(old) && !this.#hasEdits(live) && shapeOf(old) === shapeOf(next)) {
      this.#updateHiddenFields(old, next)
    } else {
      this.#updateElement(old, next)
    }
  }

  /** Updates a row in which nothing else has changed, without the work of matching its nodes. */
  #updateHiddenFields(old: Element, next: Element): void {
    const fields = next.querySelectorAll(HIDDEN)
    for (const [index, field] of old.querySelectorAll(HIDDEN).entries()) {
      if (!field.closest(KEPT)) this.#update(field, fields[index] as Element)
    }
  }

  #updateElement(old: Element, next: Element): void {
    const live = this.#twinOf(old) as Element
    const value = this.#isLearning ? undefined : newValueOf(live, old, next)
    const hasNewValue = old.getAttribute('value') !== next.getAttribute('value')
    if (!this.#isLearning) updateAttributes(live, old, next)
    copyAttributes(old, next)
    const isDrawnByItself = this.#isFirst && next.localName.includes('-') && !next.firstElementChild
    if (isDrawnByItself && old.firstElementChild) this.#copyChildren(old, next)
    else this.#updateChildren(old, next)
    Object.assign(live, value)
    if (!this.#isLearning && hasNewValue) updateEditor(next)
  }

  /**
   * Reports whether the server has changed a form's text that an editor shows in place of its
   * field. That editor would save its old text, under the form's new version.
   */
  #outdatesEditor(old: Node, next: Node): boolean {
    if (!(old instanceof HTMLFormElement && next instanceof Element)) return false
    const form = this.#twinOf(old) as Element
    if (!form.querySelector('[contenteditable]:not(trix-editor),iframe,.CodeMirror')) return false
    const texts = new Set([...next.querySelectorAll('textarea')].map(({ defaultValue }) => defaultValue))
    const isReplaced = (field: Node) => !(this.#twinOf(field) as Element).checkVisibility({ visibilityProperty: true })
    return [...old.querySelectorAll('textarea')].some((field) => !texts.has(field.defaultValue) && isReplaced(field))
  }

  #updateChildren(oldParent: Element, newParent: Element): void {
    const live = this.#twinOf(oldParent) as Element
    const olds = [...oldParent.childNodes]
    if (this.#wasRewritten(olds)) {
      this.#updateRewritten(oldParent, newParent)
      return
    }
    const pairs = matchChildren(oldParent, newParent, { editedIn: (old) => this.#editedIn(old) })
    const unmoved = unmovedOf(olds, newParent, pairs)
    const strangers = this.#strangersIn(live, olds)
    const matched = new Set(pairs.values())
    for (const old of olds) {
      if (matched.has(old)) continue
      // The copy keeps a node that has to wait, so that a later merge removes it.
      if (this.#remove(old, strangers)) detach(old)
      else oldParent.appendChild(old)
    }

    let previous: ChildNode | undefined
    let previousCopy: ChildNode | undefined
    let hasMoved = false
    for (const next of newParent.childNodes) {
      const old = pairs.get(next)
      const isShown = old && this.#twinOf(old).isConnected
      // What a script has taken out of the page, such as another page of a table, stays out.
      const isKnown = old && (isShown || markupOf(old) === markupOf(next))
      if (isShown) this.#update(old, next)
      if (old && !isKnown) detach(old)
      const copy = isKnown ? old : this.#create(next)
      const twin = this.#twinOf(copy)
      // A text moves with the element before it.
      if (next instanceof Element) hasMoved = !isKnown || !unmoved.has(old)
      if (hasMoved || !isKnown) place(oldParent, copy, previousCopy)
      const isPlaced = isKnown ? hasMoved && twin.parentNode === live : this.#admit(live, next, old, strangers)
      if (isPlaced && !(isKnown && this.#isLearning)) place(live, twin, previous)
      previous = childHolding(live, twin) ?? namesakeIn(live, next) ?? previous
      previousCopy = copy
    }
  }

  /**
   * Where a script has replaced what the server changes, the server wins, but not over the user.
   */
  #updateRewritten(old: Element, next: Element): void {
    const live = this.#twinOf(old) as Element
    const isChanged = contentOf(old) !== contentOf(next)
    if (!isChanged || this.#isInUse(live)) {
      this.isHolding ||= isChanged
    } else if (live.localName.includes('-')) {
      // A custom element draws its content when it is added.
      old.replaceChildren(...old.ownerDocument.importNode(next, true).childNodes)
      live.replaceWith(this.#createTwin(old))
    } else {
      this.#copyChildren(old, next)
      live.replaceChildren(...[...old.childNodes].map((child) => this.#twinOf(child)))
    }
  }

  /** Gives a copy the children of its new version. Their twins are not in the page yet. */
  #copyChildren(old: Element, next: Element): void {
    old.replaceChildren(...[...next.childNodes].map((child) => this.#create(child)))
  }

  /** Reports whether a script has replaced all that the server had put into an element. */
  #wasRewritten(olds: readonly ChildNode[]): boolean {
    const shown = olds.filter((old) => old instanceof Element || textOf(old))
    return shown.length > 0 && shown.every((old) => !this.#twinOf(old).isConnected)
  }

  #editedIn(old: Element): Element | undefined {
    const live = this.#twins.get(old)
    if (!live || !this.#hasEdits(live)) return undefined
    const inside = [old, ...old.querySelectorAll('form,input,textarea,select,[contenteditable]')]
    // What a script has added has no copy, so the element stands for it.
    return inside.find((one) => this.#edited.includes(this.#twins.get(one) as Element)) ?? old
  }

  /**
   * Returns the children that scripts have added, as htmx and Turbo do after the user's own write.
   */
  #strangersIn(live: Element, olds: readonly ChildNode[]): Set<Element> {
    const twins = new Set(olds.map((old) => this.#twinOf(old)))
    return new Set(childrenOf(live).filter((child) => !twins.has(child) && !this.#hasEdits(child)))
  }

  /**
   * Removes the twin of a node that the server no longer sends. Returns false if that has to wait.
   */
  #remove(old: ChildNode, strangers: Set<Element>): boolean {
    const twin = this.#twinOf(old)
    if (this.#hasEdits(twin)) {
      this.isHolding = true
      return false
    }
    const isEarly = this.#isFirst && performance.now() < this.#createdAt + EARLY_MS
    if (isEarly && mayBeMessage(old)) this.#vanishedEarly.add(old)
    if (this.#isFlash(old)) return false
    if (this.#isLearning && old instanceof Element && !isItem(old) && !old.closest(FLASH)) return true
    if (!twin.isConnected) removeCopies(strangers, old)
    detach(twin)
    return true
  }

  /** Reports whether a node is, or only wraps, a flash message that is still to be shown. */
  #isFlash(old: Node): boolean {
    if (!(old instanceof Element) || performance.now() >= this.#createdAt + FLASH_MS) return false
    if (this.#vanishedEarly.has(old)) return true
    const inner = old.querySelector(FLASH)
    return Boolean(old.closest(FLASH) || (inner && textOf(inner) && textOf(inner) === textOf(old)))
  }

  /** Reports whether a new node goes into the page, where it replaces a script's version of it. */
  #admit(parent: Element, next: ChildNode, old: ChildNode | undefined, strangers: Set<Element>): boolean {
    const mayBeWrapped = this.#isLearning && next instanceof Element && !isItem(next)
    if (mayBeWrapped && textOf(parent).includes(textOf(next))) return false
    // A script may show a new record as a form, which stands for it while the user needs that.
    const namesake = namesakeIn(parent, next)
    if (namesake && this.#isInUse(namesake)) return false
    removeCopies(strangers, next)
    if (old) removeCopies(strangers, old)
    return true
  }

  /** Returns the copy of a new node, which has a twin. Neither has a parent yet. */
  #create(next: ChildNode): ChildNode {
    const copy = this.#copy.ownerDocument.importNode(next, true)
    this.#createTwin(copy)
    return copy
  }

  #createTwin(copy: ChildNode): ChildNode {
    const live = document.importNode(copy, true)
    this.#link(copy, live)
    if (live instanceof Element) this.added.push(live)
    return live
  }
}
