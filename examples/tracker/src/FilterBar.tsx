import { useLiveQuery } from 'tidewire/react'
import { PRIORITIES } from './parts'
import { labels, users } from './tidewire.gen'
import { changeView, DEFAULT_VIEW, NONE, type View } from './view'

interface Option {
  readonly id: string
  readonly name: string
}

const options = (names: Record<string, string>): Option[] => Object.entries(names).map(([id, name]) => ({ id, name }))

const STATES = options({ open: 'Open', closed: 'Closed', all: 'Any state' })
const PRIORITY_OPTIONS = [{ id: '', name: 'Any priority' }, ...PRIORITIES.map((name, id) => ({ id: String(id), name }))]
const MATCHES = options({ all: 'Match all', any: 'Match any' })
const SORTS = options({ newest: 'Newest', oldest: 'Oldest', priority: 'Priority', title: 'Title', match: 'Best match' })

export function FilterBar({ view }: { view: View }) {
  const assignees = [...options({ '': 'Anyone', [NONE]: 'Unassigned' }), ...useLiveQuery(users()).rows]
  const tags = [...options({ '': 'Any label', [NONE]: 'No label' }), ...useLiveQuery(labels()).rows]
  const isDefault = JSON.stringify(view) === JSON.stringify(DEFAULT_VIEW)
  return (
    <search className="controls filters">
      <Choice view={view} name="state" label="Show" options={STATES} />
      <Choice view={view} name="priority" label="Filter by priority" options={PRIORITY_OPTIONS} />
      <Choice view={view} name="assignee" label="Filter by assignee" options={assignees} />
      <Choice view={view} name="label" label="Filter by label" options={tags} />
      <Choice view={view} name="match" label="Combine priority, assignee and label" options={MATCHES} />
      <Choice view={view} name="sort" label="Sort" options={SORTS} />
      {!isDefault && (
        <button type="button" onClick={() => changeView(DEFAULT_VIEW)}>
          Reset
        </button>
      )}
    </search>
  )
}

function Choice(props: { view: View; name: keyof View; label: string; options: readonly Option[] }) {
  const value = props.view[props.name]
  return (
    <select
      aria-label={props.label}
      title={props.label}
      data-changed={value !== DEFAULT_VIEW[props.name] || undefined}
      value={value}
      onChange={({ target }) => changeView({ [props.name]: target.value })}
    >
      {props.options.map(({ id, name }) => (
        <option key={id} value={id}>
          {name}
        </option>
      ))}
      {/* A link can name a user or a label that no longer exists. */}
      {!props.options.some(({ id }) => id === value) && <option value={value}>Unknown</option>}
    </select>
  )
}
