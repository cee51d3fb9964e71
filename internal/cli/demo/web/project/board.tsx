import { useRef } from 'react'
import { local } from 'tidewire/local'
import { useLiveQuery, useOutbox } from 'tidewire/react'
import { type Lane, lanes, moveTask, type Task, tasks } from './definitions.js'
import { LineForm, Section } from './parts.js'
import { addTaskAs, type User } from './user.js'

const LANES = [
  { lane: 'todo', label: 'To do', next: 'doing' },
  { lane: 'doing', label: 'Doing', next: 'done' },
  { lane: 'done', label: 'Done', next: 'todo' },
] as const

export function Board({ user }: { user: User }) {
  const { client } = user
  const { rows, status } = useLiveQuery(tasks(), { client })
  const totals = useLiveQuery(lanes(), { client }).rows
  const { pending, failed } = useOutbox({ client })

  // Failed writes outlast a reload, so one notice stands for them all.
  const rolledBack = failed.at(-1)
  const titleOf = ({ id, title }: Partial<Task>) => title ?? rows.find((task) => task.id === id)?.title ?? `Task ${id}`
  function dismiss() {
    for (const write of failed) write.discard()
  }

  // A task is another element in its next lane, which takes over the keyboard's focus.
  const moved = useRef<Task['id']>(undefined)
  function move({ id }: Task, lane: Lane) {
    moved.current = id
    client.mutate(moveTask({ id, lane }))
  }
  function keepFocus({ id }: Task, button: HTMLElement | null) {
    if (id === moved.current && document.activeElement === document.body) button?.focus({ preventScroll: true })
  }

  return (
    <Section title="Board" feature="live queries" status="click a task to move it">
      <div className="lanes">
        {LANES.map(({ lane, label, next }) => {
          const inLane = rows.filter((task) => task.lane === lane)
          // The server counts the rows, but cannot know of writes that still wait on this device.
          const count = pending.length > 0 ? inLane.length : totals.find((total) => total.lane === lane)?.count
          return (
            <div key={lane}>
              <h4>
                {label} <span>{count ?? 0}</span>
              </h4>
              {inLane.map((task) => (
                <button
                  key={local.keyOf(task)}
                  type="button"
                  className={local.isPending(task) ? 'task pending' : 'task'}
                  title={`Move to ${next}`}
                  ref={(button) => keepFocus(task, button)}
                  onClick={() => move(task, next)}
                >
                  {task.title}
                </button>
              ))}
            </div>
          )
        })}
        {status === 'live' && rows.length === 0 && <p className="denied">The server sends no rows.</p>}
      </div>
      <LineForm label="New task" button="Add" onSubmit={(title) => addTaskAs(user, title)} />
      {rolledBack && (
        <p key={rolledBack.key} role="alert" className="denied">
          Rolled back “{titleOf(rolledBack.input as Partial<Task>)}”
          {failed.length > 1 && ` and ${failed.length - 1} before it`}: {rolledBack.error.message}
          <button type="button" onClick={dismiss}>
            Dismiss
          </button>
        </p>
      )}
    </Section>
  )
}
