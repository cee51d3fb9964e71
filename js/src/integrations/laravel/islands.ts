// Finds the islands of Livewire 4. Each lies between two comments, of which the first is
// `[if FRAGMENT:type=island|name=list|token=…|mode=morph]`.

const START = /^\[if FRAGMENT:type=island\|name=([^|]*)/
const END = /^\[if ENDFRAGMENT:type=island\|/
const SKIPPED = /<!--\[if FRAGMENT:type=island\|name=([^|]*)\|[^>]*mode=skip/g

/** An island of a component. */
export interface Island {
  readonly name: string
  /** The comment with which it begins. */
  readonly start: Node
}

/** Returns the innermost island of a component that has an element in it. */
export function islandOf(element: Element, component: Element): Island | undefined {
  for (let inner: Node | null = element; inner && inner !== component; inner = inner.parentNode) {
    let ended = 0
    for (let node = inner.previousSibling; node; node = node.previousSibling) {
      const comment = node instanceof Comment ? node.data : ''
      const name = START.exec(comment)?.[1]
      if (name !== undefined && ended === 0) return { name, start: node }
      if (name !== undefined) ended--
      if (END.test(comment)) ended++
    }
  }
  return undefined
}

/** Returns the names of the islands that a component's HTML has left out. */
export const skippedIslands = (html: string): string[] => [...html.matchAll(SKIPPED)].map(([, name = '']) => name)
