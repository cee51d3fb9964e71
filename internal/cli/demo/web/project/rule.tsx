import { useLiveQuery } from 'tidewire/react'
import { members } from './definitions.js'
import declarations from './tidewire.yaml'
import type { User } from './user.js'

const RULE = /id IN \(SELECT project_id FROM members WHERE user_id = \$actor\.id\)/

/** The declarations, with a mark on the rule and on each reference to it. */
const marked = declarations
  .split(new RegExp(`(${RULE.source}|IN VISIBLE project|row: \\{entity: project.*?\\})`))
  .map((part, index) => (index % 2 ? <mark key={index}>{part}</mark> : part))

/** The rule, the table that it reads, and all that the server declares. */
export function Rule({ user: { client } }: { user: User }) {
  const { rows } = useLiveQuery(members(), { client })
  return (
    <article className="panel rule" aria-label="The rule">
      <h2>The rule: only its members see a project</h2>
      <mark>{RULE.exec(declarations)}</mark>
      <div className="table">
        <table>
          <caption>
            The table <code>members</code>
          </caption>
          <thead>
            <tr>
              <th>project_id</th>
              <th>user_id</th>
              <th>role</th>
            </tr>
          </thead>
          <tbody>
            {rows.map((member) => (
              <tr key={member.user_id}>
                <td>{member.project_id}</td>
                <td>{member.user_id}</td>
                <td>{member.role}</td>
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      <h3>
        tidewire.yaml <small>Each marked place uses that rule.</small>
      </h3>
      <pre>{marked}</pre>
    </article>
  )
}
