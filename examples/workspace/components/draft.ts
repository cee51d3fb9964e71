import { useEffect, useState } from 'react'
import { local } from 'tidewire/local'
import type { Chat } from './Reply'

/** A question in localStorage. */
interface Question {
  /** Its message has this as `metadata.draft`. */
  readonly key: string
  readonly text: string
}

/**
 * The text of a user's field in a conversation, which outlives the page and is the same in all
 * tabs. A question is kept until the server has it, because questions do not wait in the outbox.
 */
export function useDraft(user: string, conversation: string, chat: Chat) {
  const prefix = `draft ${user} ${conversation} `
  const field = `${prefix}field`
  const [typed, setTyped] = useState('')
  // These questions have had no response, here or on an earlier page. They may still have arrived.
  const [unconfirmed, setUnconfirmed] = useState<readonly Question[]>([])

  useEffect(() => {
    const keys = Object.keys(localStorage).filter((key) => key.startsWith(`${prefix}question`))
    setUnconfirmed(keys.sort().map((key) => ({ key, text: localStorage.getItem(key) ?? '' })))
    function read() {
      setTyped(localStorage.getItem(field) ?? '')
      setUnconfirmed((questions) => questions.filter(({ key }) => key in localStorage))
    }
    read()
    addEventListener('storage', read)
    return () => removeEventListener('storage', read)
  }, [prefix, field])

  const hasArrived = ({ key }: Question) =>
    chat.messages.some(({ metadata, status }) => metadata?.draft === key && status !== 'sending')
  useEffect(() => {
    const arrived = unconfirmed.filter(hasArrived)
    for (const { key } of arrived) localStorage.removeItem(key)
    if (arrived.length > 0) setUnconfirmed(unconfirmed.filter((question) => !arrived.includes(question)))
  })

  // The field shows those questions before what was typed, until they arrive or the user edits it.
  const returned = unconfirmed.filter((question) => !hasArrived(question))
  const draft = [...returned.map(({ text }) => text), typed].filter(Boolean).join(' ')

  function setDraft(text: string) {
    if (text) localStorage.setItem(field, text)
    else localStorage.removeItem(field)
    for (const { key } of unconfirmed) localStorage.removeItem(key)
    setTyped(text)
    setUnconfirmed([])
  }

  /** Asks the assistant, and returns the question to the field if that fails. */
  async function sendQuestion(text: string, file: File | undefined): Promise<boolean> {
    const key = `${prefix}question ${local.id()}`
    localStorage.setItem(key, text)
    const isSent = await chat.sendMessage({ text, files: file && [file], metadata: { draft: key } })
    if (isSent) localStorage.removeItem(key)
    else setUnconfirmed((questions) => [...questions, { key, text }])
    return isSent
  }

  return { draft, setDraft, sendQuestion }
}
