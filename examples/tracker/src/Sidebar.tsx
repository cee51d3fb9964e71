import { local } from 'tidewire/local'
import { useLiveQuery, usePresence } from 'tidewire/react'
import { Avatar, Create } from './parts'
import { client, me, switchAccount } from './session'
import { addMember, createProject, onlineChannel, type ProjectsRow, removeMember, users } from './tidewire.gen'
import { issuesOf, parseView } from './view'

function create(name: string) {
  const id = local.id()
  client.mutate(createProject({ id, name }))
  client.mutate(addMember({ project_id: id, user_id: me }))
  location.hash = `/${id}`
}

/** A query that is stopped at once stays among the kept results. */
const prefetch = (project: string) => local.preload(issuesOf(project, parseView(location.search)))()

export function Sidebar({ projects, current }: { projects: readonly ProjectsRow[]; current?: ProjectsRow }) {
  const everybody = useLiveQuery(users()).rows
  const online = usePresence(onlineChannel(), null).members
  return (
    <nav aria-label="Workspace">
      <h2>Projects</h2>
      {projects.map(({ id, name }) => (
        <a
          key={id}
          href={`#/${id}`}
          aria-current={id === current?.id ? 'page' : undefined}
          onPointerEnter={() => prefetch(id)}
        >
          {name}
        </a>
      ))}
      <Create label="New project" page="#/" onCreate={create} />
      {current && <h2>Members</h2>}
      {current &&
        everybody.map((user) => {
          const member = current.members.some(({ user_id }) => user_id === user.id)
          const toggle = member ? removeMember : addMember
          return (
            <label key={user.id}>
              <Avatar user={user} /> {user.name}
              {online.some(({ id }) => id === user.id) && (
                <span className="dot online" role="img" aria-label="online" />
              )}
              <input
                type="checkbox"
                checked={member}
                disabled={current.owner_id !== me || user.id === me}
                onChange={() => client.mutate(toggle({ project_id: current.id, user_id: user.id }))}
              />
            </label>
          )
        })}
      <button type="button" onClick={() => switchAccount('')}>
        Sign out ({me})
      </button>
    </nav>
  )
}
