import { useEffect, useRef, useState } from 'react'
import { sharedClient } from 'tidewire'
import { local } from 'tidewire/local'
import { useMutation } from 'tidewire/react'
import { sendMessage } from '@/tidewire.gen'
import { useDraft } from './draft'
import { explain } from './errors'
import type { Chat } from './Reply'

interface Props {
  readonly user: string
  readonly conversation: string
  readonly chat: Chat
  readonly onTyping: (typing: boolean) => void
}

export function Composer({ user, conversation, chat, onTyping }: Props) {
  const { draft, setDraft, sendQuestion } = useDraft(user, conversation, chat)
  const [file, setFile] = useState<File>()
  const picker = useRef<HTMLInputElement>(null)
  const send = useMutation(sendMessage)
  const body = draft.trim()
  // The chat keeps its error until its own next action, which a message to the team is not.
  const [dismissed, setDismissed] = useState<Chat['error']>()
  const error = chat.error === dismissed ? undefined : chat.error
  // The session may have ended. Connecting anew finds that out before the server's next check does.
  useEffect(() => {
    if (error?.code === 'WRITE_FORBIDDEN') sharedClient({ url: '/v1/socket' }).signIn()
  }, [error])

  function edit(text: string) {
    setDraft(text)
    onTyping(text !== '')
  }

  async function ask() {
    edit('')
    setFile(undefined)
    const isSent = await sendQuestion(body, file)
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
        setDismissed(chat.error)
        chat.jumpToNewest()
      }}
    >
      {error && <p role="alert">The request to the assistant failed. {explain(error)}</p>}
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
