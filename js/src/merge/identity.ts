// Decides which record an element shows, and so which elements of two versions are the same thing.
// Nothing here changes a node.
//
// An element's *meaning* says what it does: `<button hx-delete="/tasks/5">` deletes task 5. A
// library may have read that once, so two elements that differ in it are never the same. A wrong
// pair can therefore close a panel, but cannot make a control act on another record.
//
// An element's *marks* are the meanings in it, and tell it from its siblings. In a list of tasks,
// the link `/tasks/5` is a row's own mark. The link to an author of two tasks is not.
import { FIELD, fieldsIn, HIDDEN, nameOf, TICK, textOf } from './fields.js'

export const ROW = 'tr,li,article'
/** The usual marks of a flash message. The scaffolds of Rails give it only a colour. */
export const FLASH =
  '[role=alert],[role=status],.messagelist,.messages,.flash,.alert,.notice,#flash,#alert,#notice,p[style^="color:"]'

const TARGET = /^(on|hx-|data-|x-|@|:|wire:|up-)|^(href|action|formaction|form)$/
/** Stimulus observes its values. Headers and tickets differ in each response. */
const NO_TARGET = /^(data-.+-value|(data-)?hx-headers.*|data-tidewire)$/
/** A hidden field with such a name says which record its form saves. */
const KEY = /(id|pk|key|slug)\]?$/i

/** For each new child that has one, its old self. */
export type Pairs = Map<ChildNode, ChildNode>

/** In a form, a field named `children` would hide that property. */
export function childrenOf(parent: Element): Element[] {
  const children = []
  for (let child = parent.firstElementChild; child; child = child.nextElementSibling) children.push(child)
  return children
}

export const isElement = (node: unknown): node is Element => node instanceof Element
export const isRow = (element: Element): boolean => element.matches(ROW)
export const isKey = (element: Element): boolean =>
  element.matches(HIDDEN) && KEY.test(element.getAttribute('name') ?? '')
/** Elements of one kind look alike. */
export const kindOf = (element: Element): string => `${element.localName}.${element.getAttribute('class')}`

/** Reports whether an element looks like a record: a row, or a card beside one of its kind. */
export function isRecord(element: Element): boolean {
  const siblings = [element.previousElementSibling, element.nextElementSibling]
  const isCard = element.hasAttribute('class') && siblings.some((one) => one && kindOf(one) === kindOf(element))
  return isRow(element) || (isCard && element.querySelector('a,button,input') !== null)
}

/** Returns the texts of the records in a version of a page, without what changes by itself. */
export function recordsIn(element: Element): string[] {
  if (element.matches('footer,noscript')) return []
  return isRecord(element) ? [lastingTextOf(element)] : childrenOf(element).flatMap(recordsIn)
}

function lastingTextOf(node: Node): string {
  if (!isElement(node)) return node instanceof Text ? textOf(node) : ''
  return node.matches('time,footer,script,noscript,[data-tidewire-keep]')
    ? ''
    : [...node.childNodes].map(lastingTextOf).join('')
}

/** Reports whether an attribute is a part of its element's meaning, beside the name and the id. */
export const isTarget = (name: string): boolean => TARGET.test(name) && !NO_TARGET.test(name)

function targetsOf(element: Element): string[] {
  const all = element.getAttributeNames()
  const names = all.filter(isTarget)
  const sendsValue = all.includes('value') && (element.matches(`button,[type=submit],${TICK}`) || isKey(element))
  if (sendsValue) names.push('value')
  return names.map((name) => `${name}=${element.getAttribute(name)}`)
}

/** Returns what a merge never rewrites. An element in which that differs is replaced whole. */
export function meaningOf(element: Element): string {
  const { localName } = element
  const names = ['id', 'name', 'type', ...(localName === 'option' ? ['value'] : [])]
  const content = localName === 'template' ? shapeOf(element) : ''
  const keys = localName === 'form' ? ownKeysOf(element) : []
  return [localName, ...names.map((name) => element.getAttribute(name)), ...targetsOf(element), content, ...keys].join()
}

/** Returns the keys of the one record that a form saves. `lines-0-id` and `ids[]` are of a list. */
function ownKeysOf(form: Element): string[] {
  const keys = [...form.querySelectorAll<HTMLInputElement>(HIDDEN)].filter(isKey)
  const isOwn = (key: HTMLInputElement) => !/\d|\[\]/.test(key.name) && !form.contains(key.closest(ROW))
  return keys.filter(isOwn).map(({ value }) => value)
}

/** Returns the marks of an element in their order. It leaves out the parts that match `except`. */
export function marksOf(element: Element, except?: string, marks: string[] = []): string[] {
  if (element.hasAttributes()) {
    marks.push(...targetsOf(element))
    // A formset numbers the ids of its fields by position.
    const id = element.getAttribute('id')
    if (id && !element.matches(FIELD)) marks.push(`#${id}`)
  }
  for (const child of childrenOf(element)) {
    if (!except || !child.matches(except)) marksOf(child, except, marks)
  }
  return marks
}

/** Returns the marks of an element's children. */
export const innerMarksOf = (element: Element, except?: string): string[] =>
  childrenOf(element).flatMap((child) => (except && child.matches(except) ? [] : marksOf(child, except)))

/** Returns the names of an element's fields. A number in one may be the position of a record. */
function fieldsKeyOf(element: Element): string | undefined {
  const names = fieldsIn(element).map(nameOf).join()
  return names && (element.matches('td') || !/\d/.test(names)) ? names : undefined
}

/** Returns an element's markup without its tokens, which differ in each response. */
function shapeOf(element: Element): string {
  const hasKey = (field: string) => KEY.test(/ name="([^"]*)/.exec(field)?.[1] ?? '')
  return element.outerHTML.replace(/<input[^>]* type="hidden"[^>]*>/gi, (field) =>
    hasKey(field) ? field : field.replace(/ value="[^"]*"/, ''),
  )
}

/** Finds the elements of an old version in a new one. Neither may change while it is in use. */
export class Heirs {
  readonly #heirs = new Map<Node, Element>()
  readonly #pairs = new Map<Element, Pairs>()
  readonly #sameShape = new Set<Element>()

  constructor(oldRoot: Element, newRoot: Element) {
    this.#heirs.set(oldRoot, newRoot)
  }

  /** Returns the new version of an old element, if it has a certain one. */
  of(old: Element): Element | undefined {
    const parent = old.parentElement
    if (parent && this.of(parent)) this.pairsIn(parent)
    return this.#heirs.get(old)
  }

  /** Reports whether a paired element is known to differ from its heir only in tokens. */
  hasSameShape(old: Element): boolean {
    return this.#sameShape.has(old)
  }

  /** Returns the pairs of children of an old element and its heir. */
  pairsIn(oldParent: Element): Pairs {
    const known = this.#pairs.get(oldParent)
    if (known) return known
    const { pairs, sameShape } = new Siblings(oldParent, this.#heirs.get(oldParent) as Element)
    this.#pairs.set(oldParent, pairs)
    for (const [next, old] of pairs) if (isElement(next)) this.#heirs.set(old, next)
    for (const old of sameShape) this.#sameShape.add(old)
    return pairs
  }
}

/** Pairs the children of two versions of an element, by the most certain rule first. */
class Siblings {
  readonly pairs: Pairs = new Map()
  /** The old children that differ from their heirs only in tokens. */
  readonly sameShape: Element[] = []

  readonly #allOlds: Element[]
  readonly #allNews: Element[]
  /** The children that have no partner yet. */
  readonly #olds: Set<Element>
  readonly #news: Set<Element>

  constructor(oldParent: Element, newParent: Element) {
    this.#allOlds = childrenOf(oldParent)
    this.#allNews = childrenOf(newParent)
    this.#olds = new Set(this.#allOlds)
    this.#news = new Set(this.#allNews)
    // The frame around a list stays, whatever happens to its rows. This spares reading all of them.
    const layoutKeyOf = (one: Element) => (isRecord(one) ? undefined : meaningOf(one))
    this.#pairParts(layoutKeyOf, (one) => innerMarksOf(one, ROW))
    for (const [old, next] of this.#inOrder(shapeOf)) {
      this.#join(old, next)
      this.sameShape.push(old)
    }
    if (this.#olds.size && this.#news.size) this.#pairChanged()

    // A text goes with the element before it.
    for (const next of newParent.childNodes) {
      const { previousSibling } = next
      const old = previousSibling ? this.pairs.get(previousSibling)?.nextSibling : oldParent.firstChild
      if (!isElement(next) && old?.nodeType === next.nodeType) this.pairs.set(next, old)
    }
  }

  #pairChanged(): void {
    const ownMarks = this.#ownMarks()
    const own = (one: Element) => ownMarks.get(one) ?? []
    // A record needs most of its own marks. One link to the same author is not enough.
    const owners = new Map([...this.#news].flatMap((next) => own(next).map((mark) => [mark, next] as const)))
    for (const old of this.#olds) {
      for (const [next, { length }] of groupBy(own(old), (mark) => owners.get(mark))) {
        if (2 * length > Math.min(own(old).length, own(next).length)) this.#pair(old, next)
      }
    }
    const keyOf = (one: Element) => meaningOf(one) + kindOf(one)
    this.#pairParts((one) => (isRow(one) ? undefined : keyOf(one)), own)
    // A field stays with its listeners when its value changes, and so does the paragraph around it.
    this.#pairParts((one) => (isRow(one) ? undefined : fieldsKeyOf(one)), own)
    // Order will do only for what cannot act, such as the cells of a row.
    const isPlain = (one: Element) => !own(one).length && !one.querySelector(`button,${FIELD}`)
    for (const [old, next] of this.#inOrder((one) => (isPlain(one) ? keyOf(one) : undefined))) this.#join(old, next)
    const looseKeyOf = (one: Element) => (isPlain(one) && !one.matches(FLASH) ? meaningOf(one) : undefined)
    for (const [old, next] of this.#inOrder(looseKeyOf)) this.#join(old, next)
  }

  /**
   * Pairs the children that are the only ones with their key, as parts of the layout. If all marks
   * of such a child have changed, it shows another record, as the one card of a queue does.
   */
  #pairParts(keyOf: (one: Element) => string | undefined, marksIn: (one: Element) => string[]): void {
    const news = groupBy(this.#allNews, keyOf)
    for (const [key, [old, otherOld]] of groupBy(this.#allOlds, keyOf)) {
      const [next, otherNext] = news.get(key) ?? []
      if (!old || !next || otherOld || otherNext) continue
      const before = marksIn(old)
      const after = new Set(marksIn(next))
      if (!before.length || !after.size || before.some((mark) => after.has(mark))) this.#pair(old, next)
    }
  }

  /** Returns unpaired children with equal keys: the first with the first, and so on. */
  #inOrder(keyOf: (one: Element) => string | undefined): [Element, Element][] {
    if (!this.#olds.size || !this.#news.size) return []
    const queues = groupBy([...this.#olds].reverse(), keyOf)
    return [...this.#news].flatMap((next) => {
      const old = queues.get(keyOf(next) as string)?.pop()
      return old ? [[old, next]] : []
    })
  }

  /** Returns, for each unpaired child, the marks that none of its siblings has. */
  #ownMarks(): Map<Element, string[]> {
    // A paired child stands for both of its versions.
    const paired = new Set<string>()
    for (const next of this.pairs.keys()) for (const mark of marksOf(next as Element)) paired.add(mark)
    const own = new Map<Element, string[]>()
    for (const side of [this.#olds, this.#news]) {
      const marks = [...side].map((one) => [one, [...new Set(marksOf(one))]] as const)
      const uses = groupBy(
        marks.flatMap(([, all]) => all),
        (mark) => mark,
      )
      const isOwn = (mark: string) => !paired.has(mark) && uses.get(mark)?.length === 1
      for (const [one, all] of marks) own.set(one, all.filter(isOwn))
    }
    return own
  }

  #pair(old: Element, next: Element): void {
    if (this.#olds.has(old) && this.#news.has(next) && meaningOf(old) === meaningOf(next)) this.#join(old, next)
  }

  /** Pairs two unpaired children that are known to have the same meaning. */
  #join(old: Element, next: Element): void {
    this.pairs.set(next, old)
    this.#olds.delete(old)
    this.#news.delete(next)
  }
}

/**
 * Finds a script's version of a record among the elements that scripts have added to a list, as
 * htmx and Turbo do after the user's own write.
 */
export class StandIns {
  readonly #byId: Map<string, Element[]>
  readonly #byText: Map<string, Element[]>

  constructor(strangers: readonly Element[]) {
    this.#byId = groupBy(strangers, (one) => one.getAttribute('id') ?? undefined)
    this.#byText = groupBy(strangers, captionOf)
  }

  /** Returns the elements that show the same record as one of the server's: by id, or by text. */
  of(served: Element): Element[] {
    const id = served.getAttribute('id')
    if (!id) return this.#byText.size ? (this.#byText.get(captionOf(served) ?? '') ?? []) : []
    // A list with the same id and other rows may be another page of it.
    const isSame = (one: Element) => isRow(one) || !one.querySelector(ROW) || textOf(one) === textOf(served)
    return this.#byId.get(id)?.filter(isSame) ?? []
  }
}

const captionOf = (element: Element) => (textOf(element) ? `${element.localName} ${textOf(element)}` : undefined)

/** Groups items by their keys. It leaves out the items that have none. */
export function groupBy<T, K>(items: Iterable<T>, keyOf: (item: T) => K | undefined): Map<K, T[]> {
  const groups = new Map<K, T[]>()
  for (const item of items) {
    const key = keyOf(item)
    if (key === undefined) continue
    const group = groups.get(key) ?? []
    group.push(item)
    groups.set(key, group)
  }
  return groups
}
