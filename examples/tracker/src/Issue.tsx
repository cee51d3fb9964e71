import { useEffect } from 'react'
import { local } from 'tidewire/local'
import { useLiveQuery } from 'tidewire/react'
import { Avatar, Create, date, Editable, PRIORITIES, tint } from './parts'
import { client, me } from './session'
import {
  addComment,
  addTag,
  type IssueRow,
  issue,
  type LabelsRow,
  markRead,
  type ProjectsRow,
  removeTag,
  users,
} from './tidewire.gen'
import { editIssue } from './writes'

type Context = { project: ProjectsRow; labels: readonly LabelsRow[] }

export function Issue({ id, ...context }: Context & { id: string }) {
  const { rows, status, provisional, unknown } = useLiveQuery(issue({ id }))
  const waiting = provisional ? 'This issue is not on this device' : 'Loading…'
  return (
    <aside aria-label="Issue">
      <a href={`#/${context.project.id}`}>← All issues</a>
      {rows[0] ? (
        <>
          <Fields row={rows[0]} {...context} />
          <Thread row={rows[0]} partial={!!unknown?.includes('comments')} />
        </>
      ) : (
        <p className="empty">{status === 'loading' ? waiting : 'This issue is not available'}</p>
      )}
    </aside>
  )
}

function Fields({ row, project, labels }: Context & { row: IssueRow }) {
  const assignable = useLiveQuery(users()).rows.filter(
    ({ id }) => id === row.assignee_id || project.members.some(({ user_id }) => user_id === id),
  )
  const edit = (change: Partial<Parameters<typeof editIssue>[0]>) => client.mutate(editIssue({ ...change, id: row.id }))
  return (
    <>
      <Editable label="Title" row={row} column="title" />
      <div className="controls">
        <select
          aria-label="Assignee"
          value={row.assignee_id ?? ''}
          onChange={({ target }) => edit({ assignee: target.value || null })}
        >
          <option value="">Unassigned</option>
          {assignable.map(({ id, name }) => (
            <option key={id} value={id}>
              {name}
            </option>
          ))}
        </select>
        <select
          aria-label="Priority"
          value={row.priority}
          onChange={({ target }) => edit({ priority: Number(target.value) })}
        >
          {PRIORITIES.map((name, value) => (
            <option key={name} value={value}>
              {name}
            </option>
          ))}
        </select>
        <button type="button" onClick={() => edit({ state: row.state === 'open' ? 'closed' : 'open' })}>
          {row.state === 'open' ? 'Close issue' : 'Reopen'}
        </button>
      </div>
      <div className="controls">
        {labels.map(({ id, name, hue }) => {
          const on = row.labels.some((label) => label.id === id)
          const toggle = () => client.mutate((on ? removeTag : addTag)({ issue_id: row.id, label_id: id }))
          return (
            <button
              key={id}
              type="button"
              className={on ? 'label tint' : 'label'}
              style={tint(hue)}
              aria-pressed={on}
              onClick={toggle}
            >
              {name}
            </button>
          )
        })}
      </div>
      <Editable label="Description" row={row} column="body" />
    </>
  )
}

function Thread({ row: { id, project_id, comments, visit }, partial }: { row: IssueRow; partial: boolean }) {
  const seen = Number(comments.filter(({ author_id }) => author_id !== me).at(-1)?.created ?? 0)
  // biome-ignore lint/correctness/useExhaustiveDependencies: a rollback must not repeat the write
  useEffect(() => {
    if (seen > Number(visit?.seen ?? 0)) client.mutate(markRead({ id: local.id(), issue: id, seen }))
  }, [id, seen])
  return (
    <>
      <h2>Comments</h2>
      {partial && <p className="notice">Comments have not been loaded yet.</p>}
      {comments.map((comment) => (
        <article key={comment.id}>
          <div className="controls">
            <Avatar user={comment.author} /> <b>{comment.author?.name}</b>{' '}
            <small>{date.format(Number(comment.created))}</small>
          </div>
          <p>{comment.body}</p>
        </article>
      ))}
      <Create
        label="New comment"
        page={`#/${project_id}/${id}`}
        onCreate={(body) => client.mutate(addComment({ id: local.id(), issue: id, body }))}
      />
    </>
  )
}
