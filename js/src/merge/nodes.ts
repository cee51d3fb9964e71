// Reads and changes single nodes for the merge.
import { TICK, textOf } from './fields.js'
import { childrenOf, isElement, type Pairs } from './identity.js'

/** The properties of a field's state, and of its default. */
const VALUE = ['value', 'defaultValue'] as const
const CHECKED = ['checked', 'defaultChecked'] as const
const SELECTED = ['selected', 'defaultSelected'] as const

/**
 * A refresh runs no script. Without scripting, a `noscript` has other children than in the page.
 */
export function dropScripts(root: Element): void {
  for (const element of root.querySelectorAll('script,noscript')) element.remove()
}

/** Reports whether a node is more than white space, a comment or a script. */
export const isContent = (node: Node): boolean =>
  isElement(node) ? !node.matches('script,noscript') : node instanceof Text && textOf(node) !== ''

/** Returns markup without its hidden fields, whose tokens differ in each response. */
const withoutHidden = (html: string): string => html.replace(/<input[^>]* type="hidden"[^>]*>/g, '')
export const contentOf = (element: Element): string => withoutHidden(element.innerHTML)
export const markupOf = (node: Node): string => (isElement(node) ? withoutHidden(node.outerHTML) : textOf(node))

/** Returns the names of the attributes in which two versions of an element differ. */
export function changedAttributes(old: Element, next: Element): string[] {
  const names = new Set([...old.getAttributeNames(), ...next.getAttributeNames()])
  return [...names].filter((name) => old.getAttribute(name) !== next.getAttribute(name) && name !== 'nonce')
}

/** Gives an element and its copy an attribute of their new version. A script's classes stay. */
export function updateAttribute(live: Element, old: Element, next: Element, name: string): void {
  if (name === 'class') {
    live.classList.remove(...[...old.classList].filter((one) => !next.classList.contains(one)))
    live.classList.add(...[...next.classList].filter((one) => !old.classList.contains(one)))
  } else {
    copyAttribute(live, next, name)
  }
  copyAttribute(old, next, name)
}

function copyAttribute(to: Element, from: Element, name: string): void {
  const attribute = from.getAttributeNode(name)
  // Unlike `setAttribute`, this takes every name that the parser does.
  if (attribute) to.setAttributeNode(to.ownerDocument.importNode(attribute))
  else to.removeAttribute(name)
}

/**
 * Returns the property that a field gets from its new default, unless a script has set another
 * value. A field that has ever been edited would not follow its default by itself.
 */
export function newValueOf(live: Node, old: Element, next: Element): object | undefined {
  if (!next.matches('input:not([type=file],[type=hidden]),textarea,option')) return undefined
  const isTick = next.matches(TICK)
  const [name, standard] = next.matches('option') ? SELECTED : isTick ? CHECKED : VALUE
  const [current, was, is] = [Reflect.get(live, name), Reflect.get(old, standard), Reflect.get(next, standard)]
  return current === was && was !== is ? { [name]: is } : undefined
}

/** Puts a node behind another, or first. Where the browser can, a moved one keeps its state. */
export function place(parent: Element, node: Node, previous: Node | undefined): void {
  const following = previous ? previous.nextSibling : parent.firstChild
  if (node === following) return
  if (node.isConnected && 'moveBefore' in Element.prototype) parent.moveBefore(node, following)
  else parent.insertBefore(node, following)
}

/** Returns the child of a parent that is a node, or that a widget has wrapped around it. */
export function childHolding(parent: Node, node: Node | null): ChildNode | undefined {
  let child = node
  while (child && child.parentNode !== parent) child = child.parentNode
  return (child as ChildNode | null) ?? undefined
}

/** Removes a node. In a form, a field named `remove` would hide that method. */
export function detach(node: Node): void {
  node.parentNode?.removeChild(node)
}

/** The last element of a sequence that has kept its order. */
interface Run {
  readonly old: Node
  readonly index: number
  readonly before: Run | undefined
}

/**
 * Returns the most old elements that have kept their order, so that the fewest must move. If the
 * last of the rows a, b, c comes first, those are a and b. The element `fixed` is always among
 * them, because a move takes its focus in some browsers.
 */
export function unmovedOf(oldParent: Element, newParent: Element, pairs: Pairs, fixed: Node | undefined): Set<Node> {
  const indexes = new Map<Node | undefined, number>(childrenOf(oldParent).map((old, index) => [old, index]))
  const inNewOrder = childrenOf(newParent).flatMap((next) => pairs.get(next) ?? [])
  const fixedPosition = inNewOrder.indexOf(fixed as ChildNode)
  // Of all rising sequences with n + 1 elements so far, the lowest one ends with `ends[n]`.
  const ends: Run[] = []
  for (const [position, old] of inNewOrder.entries()) {
    const index = indexes.get(old) as number
    const passesFixed = fixedPosition >= 0 && position < fixedPosition !== index < (indexes.get(fixed) as number)
    if (passesFixed) continue
    let length = ends.length
    while ((ends[length - 1]?.index ?? -1) > index) length--
    ends[length] = { old, index, before: ends[length - 1] }
  }
  const unmoved = new Set<Node>()
  for (let run = ends.at(-1); run; run = run.before) unmoved.add(run.old)
  return unmoved
}
