import { useRef, useState } from 'react'
import { local } from 'tidewire/local'
import { useMutation, useOutbox } from 'tidewire/react'
import { sendMessage } from '@/tidewire.gen'
import { useDraft } from './draft'
import type { Chat } from './Reply'

interface Props {
  readonly user: string
  readonly conversation: string
  readonly chat: Chat
  readonly onTyping: (typing: boolean) => void
}

export function Composer({ user, conversation, chat, onTyping }: Props) {
  const { draft, setDraft, keepWhile } = useDraft(user, conversation)
  const [file, setFile] = useState<File>()
  const picker = useRef<HTMLInputElement>(null)
  const send = useMutation(sendMessage)
  const { failed } = useOutbox()
  const body = draft.trim()

  function edit(text: string) {
    setDraft(text)
    onTyping(text !== '')
  }

  async function ask() {
    edit('')
    setFile(undefined)
    const isSent = await keepWhile(body, chat.sendMessage({ text: body, files: file && [file] }))
    if (!isSent) setFile((chosen) => chosen ?? file)
  }

  return (
    <form
      className="composer"
      onSubmit={(event) => {
        event.preventDefault()
        if (file) return void ask()
        send({ id: local.id(), conversation, body })
        edit('')
        chat.jumpToNewest()
      }}
    >
      {chat.error && <p role="alert">The request to the assistant failed: {chat.error.message}</p>}
      {failed.map((write) => (
        <p role="alert" key={write.key}>
          Not sent: {write.error.message}
          <button type="button" className="plain" onClick={() => write.retry()}>
            Retry
          </button>
          <button type="button" className="plain" onClick={write.discard}>
            Discard
          </button>
        </p>
      ))}
      {file && (
        <p className="attached">
          For the assistant: {file.name}
          <button type="button" className="plain" onClick={() => setFile(undefined)}>
            Detach
          </button>
        </p>
      )}
      <input
        aria-label="Message"
        placeholder="Write a message"
        maxLength={4000}
        value={draft}
        onChange={(event) => edit(event.target.value)}
        onBlur={() => onTyping(false)}
      />
      <input
        ref={picker}
        type="file"
        hidden
        onChange={({ target }) => {
          setFile(target.files?.[0])
          target.value = '' // The same file can then be chosen again.
        }}
      />
      <button type="button" onClick={() => picker.current?.click()}>
        Attach
      </button>
      <button type="button" disabled={!body} onClick={ask}>
        Ask assistant
      </button>
      <button type="submit" className="primary" disabled={!body}>
        Send
      </button>
    </form>
  )
}
