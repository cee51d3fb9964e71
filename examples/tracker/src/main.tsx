import { StrictMode, useSyncExternalStore } from 'react'
import { createRoot } from 'react-dom/client'
import { useLiveQuery } from 'tidewire/react'
import { finishEditing } from './draft'
import { Issue } from './Issue'
import { IssueList } from './IssueList'
import { Sidebar } from './Sidebar'
import { SyncStatus } from './SyncStatus'
import { me, switchAccount } from './session'
import { labels, projects } from './tidewire.gen'

function onHashChange(changed: () => void) {
  addEventListener('hashchange', changed)
  return () => removeEventListener('hashchange', changed)
}

function App() {
  const [, projectId, issueId] = useSyncExternalStore(onHashChange, () => location.hash).split('/')
  const { rows, status } = useLiveQuery(projects())
  const allLabels = useLiveQuery(labels()).rows
  const project = projectId ? rows.find(({ id }) => id === projectId) : rows[0]
  return (
    <div className="app">
      <Sidebar projects={rows} current={project} />
      {project ? (
        <IssueList key={project.id} project={project} selected={issueId} />
      ) : (
        <main>
          <h1 className="empty">{status === 'loading' ? 'Loading…' : 'Choose or create a project'}</h1>
        </main>
      )}
      {project && issueId && <Issue key={`issue ${issueId}`} id={issueId} project={project} labels={allLabels} />}
      <SyncStatus />
    </div>
  )
}

function SignIn() {
  return (
    <main className="sign-in">
      <h1>Tracker</h1>
      <p>Choose a sample account. Each tab can use another.</p>
      {['lead', 'developer', 'tester', 'support'].map((id) => (
        <button key={id} type="button" onClick={() => switchAccount(id)}>
          {id}
        </button>
      ))}
    </main>
  )
}

// This tab may have been reloaded while its user was typing.
finishEditing()

createRoot(document.getElementById('app') as Element).render(<StrictMode>{me ? <App /> : <SignIn />}</StrictMode>)
