import type { HocuspocusProvider } from '@hocuspocus/provider'
import { Collaboration } from '@tiptap/extension-collaboration'
import { CollaborationCaret } from '@tiptap/extension-collaboration-caret'
import { EditorContent, useEditor } from '@tiptap/react'
import { StarterKit } from '@tiptap/starter-kit'
import { useEffect } from 'react'
import { type DocumentStatus, useDocument } from 'tidewire/yjs/react'
import { noteDocument } from '@/tidewire.gen'
import { colorOf } from './Avatar'
import type { User } from './client'
import { useRecordNote } from './membership'
import { Versions } from './Versions'

// Raise this and min_editor_version in tidewire.yaml when an extension adds a kind of content.
const EDITOR_VERSION = 1

const LABELS: Record<DocumentStatus, string> = {
  connecting: 'Connecting…',
  saving: 'Saving…',
  saved: 'Saved',
  offline: 'Offline',
  'read-only': 'Read-only',
  'too-large': 'Too large to save',
  denied: 'No access',
}

function Editor({ provider, editable, me }: { provider: HocuspocusProvider; editable: boolean; me: User }) {
  const editor = useEditor(
    {
      immediatelyRender: false,
      editorProps: { attributes: { role: 'textbox', 'aria-label': 'Shared note' } },
      extensions: [
        // Each open editor would append a trailing paragraph of its own.
        StarterKit.configure({ undoRedo: false, trailingNode: false }),
        Collaboration.configure({ document: provider.document }),
        CollaborationCaret.configure({ provider, user: { name: me.name, color: colorOf(me.name) } }),
      ],
    },
    [provider],
  )
  useEffect(() => editor?.setEditable(editable), [editor, editable])
  return <EditorContent editor={editor} />
}

export function Note({ conversation, workspace, me }: { conversation: string; workspace: string; me: User }) {
  useRecordNote(me, conversation, workspace)
  const { provider, status, reason, editable, unsaved, outdated } = useDocument(noteDocument({ id: conversation }), {
    persist: me.isGuest ? false : undefined,
    editorVersion: EDITOR_VERSION,
  })
  return (
    <section className="note">
      <header>
        <h2>Shared note</h2>
        <small>{outdated ? 'Out of date' : LABELS[status]}</small>
        {!me.isGuest && <Versions conversation={conversation} saved={status === 'saved'} />}
        {reason && <small className="reason">{reason}</small>}
        {unsaved && status !== 'saving' && <small className="reason">Some edits are only on this device.</small>}
        {outdated && (
          <button type="button" onClick={() => location.reload()}>
            Reload
          </button>
        )}
      </header>
      {provider && status !== 'denied' && <Editor provider={provider} editable={editable} me={me} />}
    </section>
  )
}
