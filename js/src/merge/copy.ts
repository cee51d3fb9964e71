import { fieldsIn, HIDDEN, TEXT, textOf } from './fields.js'
import { isRecord, isRow, ROW } from './identity.js'
import { scriptsIn } from './inline-scripts.js'
import { undo } from './loading.js'
import { changedAttributes, dropScripts, isContent } from './nodes.js'

/**
 * A private copy of the server's HTML, in the version that the page shows. Each of its nodes has a
 * twin in the page. A node of the page that has no copy is a script's.
 */
export class Copy {
  readonly root: Element
  /** The texts of the inline scripts that the server has sent, which `root` lacks. */
  readonly scripts: readonly string[]

  readonly #twins = new WeakMap<Node, ChildNode>()
  readonly #copies = new WeakMap<Node, Node>()

  /** Copies an element as it is, but for the changes that scripts are known to have made. */
  constructor(live: Element, changes: readonly MutationRecord[]) {
    // In a document of its own, the copy loads no images and runs no custom elements.
    const inert = document.implementation.createHTMLDocument()
    const copyOf = (node: Node): Node => {
      const known = this.#copies.get(node)
      if (known) return known
      const copy = inert.importNode(node)
      this.#copies.set(node, copy)
      this.#twins.set(copy, node as ChildNode)
      for (const child of node.childNodes) if (!this.#copies.has(child)) copy.appendChild(copyOf(child))
      return copy
    }
    this.root = copyOf(live) as Element
    // A template's content is no child, and the document cannot be copied.
    for (const template of live.querySelectorAll('template')) {
      Object(copyOf(template)).content.append(inert.importNode(template.content, true))
    }
    undo(
      changes.filter(({ target }) => target !== document),
      copyOf,
    )
    this.scripts = scriptsIn(this.root)
    dropScripts(this.root)
  }

  twinOf<T extends Node>(copy: T): T & ChildNode {
    return this.#twins.get(copy) as T & ChildNode
  }

  /** Returns the copy of a node of the page, unless that is a script's. */
  of<T extends Node>(live: T): T | undefined {
    const copy = this.#copies.get(live)
    return copy && this.root.contains(copy) ? (copy as T) : undefined
  }

  /** Returns the fields in an element of the copy that a script has taken over, as select2 does. */
  takenFieldsIn(old: Element): Element[] {
    return fieldsIn(old).filter((field) => {
      const twin = this.twinOf(field)
      if (twin.isEqualNode(field)) return false
      // Scripts also renew the values of tokens.
      const isToken = (name: string) => name === 'value' && field.matches(HIDDEN)
      const hasNewAttribute = changedAttributes(field, twin).some((name) => !isToken(name) && !isTrace(twin, name))
      return hasNewAttribute || twin.innerHTML !== field.innerHTML
    })
  }

  /**
   * Reports whether a script has drawn something in the twin of an element. A mere text does not
   * count, such as that of a counter.
   */
  hasWidget(old: Element): boolean {
    const twin = this.twinOf(old)
    const isDrawn = (one: Element) => one.matches('canvas') || (isContent(one) && !this.of(one))
    const isTakenOut = (one: Element) => !this.twinOf(one).isConnected
    if ([twin, ...twin.querySelectorAll('*')].some(isDrawn)) return true
    return [...old.querySelectorAll('*')].some(isTakenOut) || this.takenFieldsIn(old).length > 0
  }

  /**
   * Returns a script's version of a record of the copy, if there is one: its twin with other
   * buttons, the element with its id, or the one element between its neighbours.
   */
  swappedFor(old: Element): Element | null {
    const twin = this.twinOf(old)
    if (twin.isConnected) {
      // A column looks like a record, and a widget may page through the rows in it.
      if (!isRow(old) && (!isRecord(old) || old.querySelector(ROW))) return null
      const hasLost = [...old.querySelectorAll('button')].some((one) => !this.twinOf(one).isConnected)
      return hasLost && [...twin.querySelectorAll('button')].some((one) => !this.of(one)) ? twin : null
    }
    // An empty element may be the place for a message, and a form may have come back rejected.
    if (!isRecord(old) && (!textOf(old) || fieldsIn(old).some((field) => field.matches(TEXT)))) return null
    if (old.id) return document.getElementById(old.id)
    const { previousElementSibling: before, nextElementSibling: after, parentNode } = old
    const next = before ? this.twinOf(before).nextElementSibling : this.twinOf(parentNode as Element).firstElementChild
    const isInPlace = next?.nextElementSibling === (after && this.twinOf(after))
    return isRecord(old) && isInPlace && !this.of(next) ? next : null
  }

  /** Returns the copy of a new node, which has a twin. Neither has a parent yet. */
  add(next: ChildNode): ChildNode {
    const copy = this.root.ownerDocument.importNode(next, true)
    this.#link(copy, document.importNode(copy, true))
    return copy
  }

  #link(copy: Node, live: ChildNode): void {
    this.#twins.set(copy, live)
    this.#copies.set(live, copy)
    let twin = live.firstChild
    for (let child = copy.firstChild; child && twin; child = child.nextSibling) {
      this.#link(child, twin)
      twin = twin.nextSibling
    }
  }
}

/** Reports whether an attribute only shows that htmx has seen a field, or that a class has gone. */
const isTrace = (field: Element, name: string): boolean =>
  name === 'data-htmx-powered' || (['class', 'style'].includes(name) && field.getAttribute(name) === '')
