// Takes back, on a copy, what scripts have done while the page was parsed.
//
// An inline script may draw a chart or wrap a field before the body is complete. In the copy, that
// would look like the server's markup, and the first merge would remove it.

/**
 * Begins to note the changes that scripts make to the document. Returns a function that stops, and
 * returns them.
 */
export function watchScripts(): () => MutationRecord[] {
  const changes: MutationRecord[] = []
  function note(records: MutationRecord[]): void {
    // Records are delivered before each script runs, and again while it is still the current one.
    // The parser itself only adds.
    const isOwn = (record: MutationRecord) => record.type === 'attributes' || record.removedNodes.length > 0
    for (const record of records) if (document.currentScript || isOwn(record)) changes.push(record)
  }
  const observer = new MutationObserver(note)
  observer.observe(document, { subtree: true, childList: true, attributeOldValue: true, characterDataOldValue: true })
  return () => {
    note(observer.takeRecords())
    observer.disconnect()
    return changes
  }
}

/** Reverts changes of the page on the copies of its nodes. */
export function undo(changes: readonly MutationRecord[], copyOf: (live: Node) => Node): void {
  for (const change of [...changes].reverse()) {
    const { type, attributeName, oldValue } = change
    const target = copyOf(change.target)
    if (type === 'characterData') target.nodeValue = oldValue
    else if (type === 'childList') restoreChildren(target, change, copyOf)
    else if (oldValue === null) (target as Element).removeAttribute(String(attributeName))
    else restoreAttribute(target as Element, String(attributeName), oldValue)
  }
}

function restoreChildren(parent: Node, change: MutationRecord, copyOf: (live: Node) => Node): void {
  for (const added of [...change.addedNodes].map(copyOf)) if (added.parentNode === parent) parent.removeChild(added)
  const previous = change.previousSibling && copyOf(change.previousSibling)
  const following = previous?.parentNode === parent ? previous.nextSibling : parent.firstChild
  for (const removed of [...change.removedNodes].map(copyOf)) {
    if (removed !== following && !removed.contains(parent)) parent.insertBefore(removed, following)
  }
}

function restoreAttribute(element: Element, name: string, value: string): void {
  try {
    element.setAttribute(name, value)
  } catch {
    // The parser takes names such as `@click`, and values that Trusted Types forbid here.
  }
}
