import { useCallback } from 'react'
import { useDocument } from 'tidewire/yjs/react'
import type { Text } from 'yjs'
import { Section } from './parts.js'
import type { User } from './user.js'

export function Note({ user: { client, project } }: { user: User }) {
  const { doc, status, editable, unsaved } = useDocument(`note.${project}`, { client })
  const bindToDoc = useCallback((area: HTMLTextAreaElement) => doc && bind(area, doc.getText('text')), [doc])
  return (
    <Section title="Note" feature="Yjs document" status={status === 'offline' && unsaved ? 'waiting' : status}>
      {status === 'denied' ? (
        <p className="box denied">The server has closed the document.</p>
      ) : (
        <textarea ref={bindToDoc} className="box" aria-label="Shared note" maxLength={2000} readOnly={!editable} />
      )}
    </Section>
  )
}

/** Keeps a text area and a shared text equal, until the returned function is called. */
function bind(area: HTMLTextAreaElement, text: Text): () => void {
  area.oninput = () => {
    const { start, end, inserted } = difference(text.toString(), area.value)
    text.doc?.transact(() => {
      text.delete(start, end - start)
      text.insert(start, inserted)
    })
  }
  function show() {
    const { start, end, inserted } = difference(area.value, text.toString())
    if (start < end || inserted) area.setRangeText(inserted, start, end, 'preserve')
  }
  show()
  text.observe(show)
  return () => text.unobserve(show)
}

/** Returns the range of a text that an edit has replaced. It never splits a surrogate pair. */
function difference(before: string, after: string) {
  const [old, now] = [[...before], [...after]]
  while (old.length > 0 && old.at(-1) === now.at(-1)) {
    old.pop()
    now.pop()
  }
  let same = 0
  while (same < old.length && old[same] === now[same]) same++
  return { start: old.slice(0, same).join('').length, end: old.join('').length, inserted: now.slice(same).join('') }
}
