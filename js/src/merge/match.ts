// Decides which children of two versions of an element are the same thing.
//
// A row must never become another record's, because the user's tick and the page's listeners would
// go with it. So an element is known by its marks: the ids, links, actions and checkbox values in
// it.

const ROW = 'tr,li,article'
/** The usual marks of a flash message. The scaffolds of Rails give it only a colour. */
export const FLASH =
  '[role=alert],[role=status],.messagelist,.messages,.flash,.alert,.notice,#flash,#alert,#notice,p[style^="color:"]'
export const TICK = '[type=checkbox],[type=radio]'
export const HIDDEN = 'input[type=hidden]'
const HIDDEN_ID = '[type=hidden][name$="id" i]'
const MARKED = `[id],[data-id],a[href],form[action],${TICK},${HIDDEN_ID}`
/** An element with more marks holds many records, and stays the same if the first one goes. */
const MARKS_OF_A_RECORD = 8

/** What the matching needs to know about the page. */
export interface Hints {
  /** Returns the form or field in an old element that the user has changed, if there is one. */
  editedIn(old: Element): Element | undefined
}

/** The last element of a sequence that has kept its order. */
interface Step {
  readonly old: Node
  readonly place: number
  readonly before: Step | undefined
}

/** In a form, a field named `children` would hide that property. */
export const childrenOf = (parent: Node): Element[] =>
  [...parent.childNodes].filter((child) => child instanceof Element)

export const isRow = (node: Node): boolean => node instanceof Element && node.matches(ROW)

/**
 * Returns the markup of a row without the values of its hidden fields, except for ids. The token
 * against forgery in a row's form differs in each response.
 */
export const shapeOf = (row: Element): string =>
  row.outerHTML.replace(/<input(?![^>]* name="[^"]*id")[^>]* type="hidden"[^>]*>/gi, (field) =>
    field.replace(/ value="[^"]*"/, ''),
  )

/** Returns, for each new child that has one, its old self. */
export function matchChildren(oldParent: Element, newParent: Element, hints: Hints): Map<Node, ChildNode> {
  const pairs = new Map<Node, ChildNode>()
  const olds = new Set(childrenOf(oldParent))
  const news = new Set(childrenOf(newParent))
  function pair(old: Element | undefined, next: Element | undefined): void {
    if (!old || !next || old.localName !== next.localName || !olds.has(old) || !news.has(next)) return
    pairs.set(next, old)
    olds.delete(old)
    news.delete(next)
  }
  function pairBy(keyOf: (element: Element) => string | undefined): void {
    if (!olds.size || !news.size) return
    const queues = groupBy([...olds].reverse(), keyOf)
    for (const next of news) pair(queues.get(keyOf(next))?.pop(), next)
  }

  const oldKinds = groupBy(olds, kindOf)
  const newKinds = groupBy(news, kindOf)
  const isPart = (one: Element) => [oldKinds, newKinds].every((kinds) => kinds.get(kindOf(one))?.length === 1)
  pairBy((one) => one.getAttribute('id') ?? undefined)
  // The only child of its kind is a part of the layout, whatever it holds.
  pairBy((one) => (isPart(one) && !isRow(one) && !one.matches('form') ? kindOf(one) : undefined))
  pairBy((one) => one.outerHTML)
  pairBy((one) => (isRow(one) && !hints.editedIn(one) ? shapeOf(one) : undefined))
  for (const [old, next] of byMarks(olds, news, hints)) pair(old, next)
  for (const old of olds) pair(old, withSameForm(old, hints, news))
  pairBy((one) => (one.localName === 'form' && !hints.editedIn(one) ? formKeyOf(one) : undefined))
  // Elements without marks can only be told apart by their order. That will not do for an edit.
  const isPlain = (one: Element) => !marksOf(one).length && !hints.editedIn(one)
  pairBy((one) => (isPlain(one) ? kindOf(one) : undefined))
  pairBy((one) => (isPlain(one) && !one.matches(`${FLASH},[name]`) ? one.localName : undefined))

  // A text goes with the element before it.
  for (const next of newParent.childNodes) {
    const { previousSibling } = next
    const old = previousSibling ? pairs.get(previousSibling)?.nextSibling : oldParent.firstChild
    if (!(next instanceof Element) && old?.nodeType === next.nodeType) pairs.set(next, old)
  }
  return pairs
}

/**
 * Returns the most old elements that have kept their order, so that the fewest must move. If the
 * last of the rows a, b, c comes first, those are a and b.
 */
export function unmovedOf(olds: readonly ChildNode[], newParent: Element, pairs: Map<Node, ChildNode>): Set<Node> {
  const places = new Map(olds.map((old, place) => [old, place]))
  // Of all rising sequences with n + 1 elements so far, the lowest one ends with `ends[n]`.
  const ends: Step[] = []
  for (const next of childrenOf(newParent)) {
    const old = pairs.get(next)
    if (!old) continue
    const place = places.get(old) ?? 0
    let length = ends.length
    while ((ends[length - 1]?.place ?? -1) > place) length--
    ends[length] = { old, place, before: ends[length - 1] }
  }
  const unmoved = new Set<Node>()
  for (let step = ends.at(-1); step; step = step.before) unmoved.add(step.old)
  return unmoved
}

/**
 * Reports whether an element may become another record under the user's tick. A checkbox without a
 * value or an id belongs to the nearest marks around it.
 */
export function strandsTick(old: Element, next: Element, edited: Element | undefined): boolean {
  if (!edited?.matches(TICK) || marksOf(edited).length) return false
  let owner = edited
  while (owner !== old && !marksOf(owner).length) owner = owner.parentElement ?? old
  if (owner !== old) return false
  const kept = new Set(marksOf(next))
  return marksOf(old).some((mark) => !kept.has(mark))
}

function groupBy(elements: Iterable<Element>, keyOf: (element: Element) => string | undefined) {
  const groups = new Map<string | undefined, Element[]>()
  for (const element of elements) {
    const key = keyOf(element)
    const group = groups.get(key) ?? []
    group.push(element)
    if (key !== undefined) groups.set(key, group)
  }
  return groups
}

/** A field that has another name, or a checkbox that has another value, is another one. */
function kindOf(element: Element): string {
  const value = element.matches(TICK) && element.getAttribute('value')
  return [element.localName, ...['id', 'class', 'name', 'role'].map((name) => element.getAttribute(name)), value].join()
}

function markOf(element: Element): string {
  const names = element.matches(`${TICK},${HIDDEN_ID}`) ? ['value', 'id'] : ['data-id', 'href', 'action', 'id']
  return names.map((name) => element.getAttribute(name)).find(Boolean) ?? ''
}

function marksOf(element: Element): string[] {
  const marked = [...(element.matches(MARKED) ? [element] : []), ...element.querySelectorAll(MARKED)]
  return [...new Set(marked.map(markOf))].filter((mark) => mark && mark !== '#')
}

/**
 * Yields each old element with the new one that has most of the marks that only it had. A record
 * with an edit needs all of them, since another record may link to the same author and the same
 * labels.
 */
function* byMarks(olds: Set<Element>, news: Set<Element>, hints: Hints): Iterable<[Element, Element]> {
  const [oldOwners, newOwners] = [ownersOf(olds), ownersOf(news)]
  for (const old of olds) {
    const own = marksOf(old).filter((mark) => oldOwners.get(mark) === old)
    const heirs = own.map((mark) => newOwners.get(mark))
    const isRecord = own.length <= MARKS_OF_A_RECORD
    const next = heirs[isRecord ? 0 : heirs.length >> 1]
    const needed = isRecord && hints.editedIn(old) ? own.length : (own.length + 1) / 2
    if (next && heirs.filter((heir) => heir === next).length >= needed) yield [old, next]
  }
}

/** Returns the element for each mark that only one of them has. */
function ownersOf(elements: Iterable<Element>): Map<string, Element | undefined> {
  const owners = new Map<string, Element | undefined>()
  for (const element of elements) {
    for (const mark of marksOf(element)) owners.set(mark, owners.has(mark) ? undefined : element)
  }
  return owners
}

/**
 * Returns the only new element that has the form or field which the user has changed in an old one.
 */
function withSameForm(old: Element, hints: Hints, news: Set<Element>): Element | undefined {
  const edited = hints.editedIn(old)
  if (!edited) return undefined
  // Without marks, a tick or the field of a row says nothing about its record.
  if (!marksOf(edited).length && (isRow(old) || edited.matches(TICK))) return undefined
  const key = formKeyOf(edited)
  const hasIt = (next: Element) =>
    [next, ...next.querySelectorAll(edited.localName)].some((one) => formKeyOf(one) === key)
  const [only, other] = [...news].filter(hasIt)
  return other ? undefined : only
}

function formKeyOf(form: Element): string {
  const ids = [...form.querySelectorAll(HIDDEN_ID)].map(markOf)
  return [kindOf(form), form.getAttribute('action'), ids].join()
}
