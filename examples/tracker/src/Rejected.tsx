import type { FailedItem } from 'tidewire/local'
import { useLiveQuery } from 'tidewire/react'
import { fieldOf, type TextColumn, useDrafts } from './draft'
import { type IssueRow, issue } from './tidewire.gen'

/** The inputs by which the mutations name an issue, and those that hold typed text. */
type Input = Partial<Record<'id' | 'issue' | 'issue_id' | 'title' | 'body' | 'name', string>>

const REASONS: Record<string, string> = {
  CONFLICT: 'A colleague has changed the same field. Trying again replaces their value.',
  RECORD_GONE: 'You may no longer have access.',
  WRITE_FORBIDDEN: 'You may no longer have access.',
}

function Quote({ caption, text }: { caption: string; text: string }) {
  return (
    <figure>
      <figcaption>{caption}</figcaption>
      <blockquote>{text}</blockquote>
    </figure>
  )
}

/** Shows both versions of a title or description, and lets the user choose. */
function TextConflict({ write, row, column }: { write: FailedItem; row: IssueRow; column: TextColumn }) {
  const mine = (write.input as Input)[column] ?? ''
  // A draft is saved as soon as the user leaves its field for one of these buttons.
  const current = useDrafts().get(fieldOf(row.id, column))?.text ?? row[column]

  function keepBoth() {
    // If the user has only appended, the current text already has the beginning.
    const before = String(write.before?.body ?? '')
    const addition = mine.startsWith(before) ? mine.slice(before.length) : mine
    write.retry({ body: `${current.trimEnd()}\n\n${addition.trimStart()}` })
  }

  return (
    <div className="rejected">
      <p role="alert">
        The {column === 'body' ? 'description' : 'title'} of “{row.title}” was changed while you were editing it.
      </p>
      <Quote caption="Your text, not saved" text={mine} />
      <Quote caption="Current text" text={current} />
      <div className="controls">
        {column === 'body' && (
          <button type="button" onClick={keepBoth}>
            Add mine to the current text
          </button>
        )}
        <button type="button" onClick={() => write.retry()}>
          Replace the current text with mine
        </button>
        <button type="button" onClick={write.discard}>
          Discard mine
        </button>
      </div>
    </div>
  )
}

/** Shows a rejected write with its text, which is nowhere else on the page any more. */
export function Rejected({ write }: { write: FailedItem }) {
  const { name, error } = write
  const input = write.input as Input
  const id = name === 'editIssue' ? input.id : (input.issue ?? input.issue_id)
  const { rows, status } = useLiveQuery(id && issue({ id }))
  const [row] = rows
  const column = (['title', 'body'] as const).find((column) => input[column] !== undefined)
  const isTextConflict = error.code === 'CONFLICT' && column !== undefined
  if (isTextConflict && row) return <TextConflict write={write} row={row} column={column} />

  const text = input.title ?? input.body ?? input.name
  const missing = status === 'loading' ? 'an issue' : 'an issue that is not available'
  return (
    <div className="rejected">
      <p role="alert">
        A change{id && ` to ${row ? `“${row.title}”` : missing}`} was not saved. {REASONS[error.code] ?? error.message}
      </p>
      {text && <Quote caption="Your text" text={text} />}
      {write.follows ? (
        <p>It is sent or discarded together with the new issue or project that it belongs to.</p>
      ) : (
        <div className="controls">
          {/* Text that the user cannot see must not be replaced. */}
          <button type="button" disabled={isTextConflict} onClick={() => write.retry()}>
            Try again
          </button>
          <button type="button" onClick={write.discard}>
            Discard
          </button>
        </div>
      )}
    </div>
  )
}
