import * as Y from 'yjs'

/** Builds a node of Tiptap's schema. */
function node(name: string, content: string | Y.XmlElement): Y.XmlElement {
  const element = new Y.XmlElement(name)
  element.insert(0, [typeof content === 'string' ? new Y.XmlText(content) : content])
  return element
}

function heading(text: string): Y.XmlElement {
  const element = node('heading', text)
  element.setAttribute('level', 2 as never) // Tiptap needs a number, and Yjs declares strings.
  return element
}

const item = (text: string) => node('listItem', node('paragraph', text))

/** Returns the first content of a note. Tidewire asks once, however many users open it. */
export function template(): Uint8Array {
  const doc = new Y.Doc()
  doc
    .getXmlFragment('default')
    .push([
      heading('Goal'),
      node('paragraph', 'What should this conversation decide?'),
      heading('Next steps'),
      node('bulletList', item('Agree on the goal')),
    ])
  return Y.encodeStateAsUpdate(doc)
}

/** Adds an item to the note's last list, or begins one. */
export function addItem(doc: Y.Doc, text: string): void {
  const note = doc.getXmlFragment('default')
  const list = note.toArray().findLast((child) => child instanceof Y.XmlElement && child.nodeName === 'bulletList')
  if (list instanceof Y.XmlElement) list.push([item(text)])
  else note.push([node('bulletList', item(text))])
}
