import { useEffect } from 'react'
import type { FailedItem } from 'tidewire/local'
import { useOutbox } from 'tidewire/react'
import type { User } from './client'
import { explain } from './errors'
import { useConversation } from './membership'

/** Whether a rejected write has lost nothing: it is a read marker, or its link has ended anyway. */
const isHarmless = ({ name, error }: FailedItem) =>
  name === 'markRead' || (name === 'revoke' && error.code === 'RECORD_GONE')

function Rejected({ write, me }: { write: FailedItem; me: User }) {
  const input = write.input as Partial<Record<'conversation' | 'body' | 'title', string>>
  const row = useConversation(input.conversation, me)
  const place = row ? `“${row.title}”` : 'a conversation'
  const outcomes: Record<string, string> = {
    sendMessage: `Your message to ${place} was not sent.`,
    startConversation: 'Your conversation was not created.',
    share: `Your link to ${place} was not created.`,
    revoke: 'A link was not revoked.',
  }
  const text = input.body ?? input.title
  return (
    <div className="unsent">
      <p role="alert">
        {outcomes[write.name]} {explain(write.error)}
      </p>
      {text && <blockquote>{text}</blockquote>}
      <button type="button" className="plain" onClick={() => write.retry()}>
        Retry
      </button>
      <button type="button" className="plain" onClick={write.discard}>
        Discard
      </button>
    </div>
  )
}

/** Lists rejected writes on every page, since the user may have left or lost their conversation. */
export function Unsent({ me }: { me: User }) {
  const { failed } = useOutbox()
  useEffect(() => {
    for (const write of failed.filter(isHarmless)) write.discard()
  }, [failed])
  return (
    <div className="rejections">
      {failed
        .filter((write) => !isHarmless(write))
        .map((write) => (
          <Rejected key={write.key} write={write} me={me} />
        ))}
    </div>
  )
}
