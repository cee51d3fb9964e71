import { useCallback, useEffect, useState } from 'react'
import { local } from 'tidewire/local'

/**
 * The text of a user's field in a conversation, which outlives the page. So does a question until
 * the server has it, because questions do not wait in the outbox.
 */
export function useDraft(user: string, conversation: string) {
  const prefix = `draft ${user} ${conversation} `
  const field = `${prefix}field`
  const [draft, show] = useState('')

  const setDraft = useCallback(
    (text: string) => {
      show(text)
      if (text) localStorage.setItem(field, text)
      else localStorage.removeItem(field)
    },
    [field],
  )

  /** Returns stored questions to the field, before what it has. */
  const restore = useCallback(
    (questions: string[]) => {
      const texts = [...questions, field].map((key) => localStorage.getItem(key))
      setDraft(texts.filter(Boolean).join(' '))
      for (const key of questions) localStorage.removeItem(key)
    },
    [field, setDraft],
  )

  useEffect(() => {
    restore(Object.keys(localStorage).filter((key) => key.startsWith(`${prefix}question`)))
  }, [prefix, restore])

  /** Keeps a question while it is sent, and returns it to the field if that fails. */
  async function keepWhile(question: string, sending: Promise<boolean>): Promise<boolean> {
    const key = `${prefix}question ${local.id()}`
    localStorage.setItem(key, question)
    const isSent = await sending
    if (isSent) localStorage.removeItem(key)
    else restore([key])
    return isSent
  }

  return { draft, setDraft, keepWhile }
}
