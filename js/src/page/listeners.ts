// Refuses a click on a new control that lacks its listener.
//
// A page may bind a listener to each Delete button at load, which asks for a confirmation. A row
// that a merge has added has none, so its button would delete at once. The first row of an empty
// list has nothing to be compared with, so its form is not submitted without a listener either.
import { editedFields } from '../merge/edits.js'
import { type Field, formOf } from '../merge/fields.js'
import { isElement, kindOf } from '../merge/identity.js'
import type { Applied } from '../merge/patch.js'
import { cancel, on } from './events.js'

/** A listener to one of these may confirm an action, or save a field. */
const ACTIONS = ['click', 'submit', 'change', 'input', 'blur']

/** The elements that the page's scripts have bound, and the ones that merges have added. */
export class Listeners {
  readonly #bound = new WeakSet<EventTarget>()
  readonly #added = new WeakSet<Element>()
  /** The children that a list had before its first change. They may have left it since. */
  readonly #loaded = new WeakMap<Node, readonly Element[]>()

  /** `onRefused` is called in place of a refused click. */
  constructor(onRefused: () => void) {
    const bound = this.#bound
    const { addEventListener } = EventTarget.prototype
    EventTarget.prototype.addEventListener = function (this: EventTarget | undefined, ...all) {
      if (isElement(this) && ACTIONS.includes(all[0])) bound.add(this)
      addEventListener.apply(this, all)
    }
    on('click', (event) => {
      if (!event.isTrusted || !this.#lacksListener(event.composedPath().filter(isElement))) return
      cancel(event)
      onRefused()
    })
  }

  noteMerge({ added, before }: Applied): void {
    for (const element of added) this.#added.add(element)
    for (const [list, children] of before) if (!this.#loaded.has(list)) this.#loaded.set(list, children)
  }

  /** Reports whether a click passes a new element that lacks a listener, or may lack one. */
  #lacksListener(path: readonly Element[]): boolean {
    const isBound = (one: Element) => {
      const { onclick, onchange, onsubmit } = one as HTMLElement
      return this.#bound.has(one) || Boolean(onclick ?? onchange ?? onsubmit)
    }
    return path.some((root, depth) => {
      if (!this.#added.has(root)) return false
      const peers = this.#loaded.get(root.parentNode as Node)?.filter(({ localName }) => localName === root.localName)
      const loaded = peers?.flatMap((peer) => [peer, ...peer.querySelectorAll('*')]) ?? []
      const controls = path.slice(0, depth + 1)
      const isFirst = !loaded.some(isSubmitter)
      if (isFirst && !controls.some(isBound) && controls.some(mayNeedListener)) return true
      return controls.some((control) => {
        const like = loaded.filter((other) => isLike(other, control) && !this.#added.has(other))
        return !isBound(control) && like.length > 0 && like.every(isBound)
      })
    })
  }
}

const isSubmitter = (element: Element): boolean => (element as Field).type === 'submit'

/** Reports whether a control submits a form that another script could have bound at load. */
function mayNeedListener(control: Element): boolean {
  const form = isSubmitter(control) && formOf(control)
  // The refresh that the notice asks for would discard the user's input.
  return Boolean(form) && document.scripts.length > 1 && !editedFields().some((field) => formOf(field) === form)
}

/** A row's plain link is unlike its link with `data-confirm`. Scripts add attributes too. */
const isLike = (loaded: Element, added: Element): boolean =>
  kindOf(loaded) === kindOf(added) && added.getAttributeNames().every((name) => loaded.hasAttribute(name))
