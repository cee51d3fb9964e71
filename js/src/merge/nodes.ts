// Reads and changes single nodes for the merge.
import { isRow, TICK } from './match.js'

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

export const textOf = (node: Node | undefined): string => node?.textContent?.replace(/\s+/g, ' ').trim() ?? ''

/** Returns markup without its hidden fields, whose tokens differ in each response. */
const withoutHidden = (html: string): string => html.replace(/<input[^>]* type="hidden"[^>]*>/g, '')
export const contentOf = (element: Element): string => withoutHidden(element.innerHTML)
export const markupOf = (node: Node) => (node instanceof Element ? withoutHidden(node.outerHTML) : node.nodeValue)

/** Reports whether an element looks like a record. */
export function isItem(element: Element): boolean {
  const isAlike = (other: Element | null) =>
    other?.localName === element.localName && other.className === element.className
  const hasLink = element.querySelector('a[href]:not([href^="#"])') !== null
  return isRow(element) || hasLink || isAlike(element.previousElementSibling) || isAlike(element.nextElementSibling)
}

/** Trix, the editor of Rails, reads its hidden field only once, and would save its old text. */
export function updateEditor(next: Element): void {
  const [id, value] = [next.getAttribute('id'), next.getAttribute('value')]
  if (!id) return
  const editor = document.querySelector(`trix-editor[input="${CSS.escape(id)}"]`)
  if (editor) Object.assign(editor, { value: value ?? '' })
}

/** Removes the first of some elements that shows the same as a node. */
export function removeCopies(elements: Set<Element>, node: Node): void {
  if (!elements.size || !(node instanceof Element)) return
  const [id, text] = [node.getAttribute('id'), textOf(node)]
  const isSame = (one: Element) => (id ? one.getAttribute('id') === id : text !== '' && textOf(one) === text)
  const same = [...elements].find((one) => one.localName === node.localName && isSame(one))
  if (!same) return
  detach(same)
  elements.delete(same)
}

export function updateAttributes(live: Element, old: Element, next: Element): void {
  for (const name of new Set([...old.getAttributeNames(), ...next.getAttributeNames()])) {
    const attribute = next.getAttributeNode(name)
    if (old.getAttribute(name) === next.getAttribute(name) || name === 'nonce') continue
    if (name === 'class') {
      live.classList.remove(...[...old.classList].filter((one) => !next.classList.contains(one)))
      live.classList.add(...[...next.classList].filter((one) => !old.classList.contains(one)))
    } else if (attribute) {
      // Unlike `setAttribute`, this takes names such as `@click`.
      live.setAttributeNode(document.importNode(attribute))
    } else {
      live.removeAttribute(name)
    }
  }
}

/** Gives an element exactly the attributes of another. */
export function copyAttributes(to: Element, from: Element): void {
  for (const name of to.getAttributeNames()) if (!from.hasAttribute(name)) to.removeAttribute(name)
  for (const name of from.getAttributeNames()) {
    if (to.getAttribute(name) === from.getAttribute(name)) continue
    to.setAttributeNode(to.ownerDocument.importNode(from.getAttributeNode(name) as Attr))
  }
}

/**
 * Returns the property that a field gets from its new default, unless a script has set another
 * value. A field that has ever been edited would not follow its default by itself.
 */
export function newValueOf(live: Node, old: Element, next: Element): object | undefined {
  if (!next.matches('input:not([type=file]),textarea,option')) return undefined
  const isTick = next.matches(TICK)
  const [name, standard] = next.matches('option') ? SELECTED : isTick ? CHECKED : VALUE
  const [current, was, is] = [Reflect.get(live, name), Reflect.get(old, standard), Reflect.get(next, standard)]
  return current === was && was !== is ? { [name]: is } : undefined
}

/** Puts a node behind another, or first. Where the browser can, a moved one keeps its focus. */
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

/** Returns the child of an element in the page that has a node's id. */
export function namesakeIn(parent: Element, node: Node): Element | undefined {
  const found = node instanceof Element ? document.getElementById(node.getAttribute('id') ?? '') : null
  return found?.parentNode === parent ? found : undefined
}

/** Reports whether a node has a text, and is neither a row nor leads to a record. */
export function mayBeMessage(node: Node): boolean {
  const leadsOn = node instanceof Element && node.querySelector('a[href]:not([href^="#"]),form,input')
  return node instanceof Element && !isRow(node) && !node.matches('a,option') && !leadsOn && textOf(node) !== ''
}
