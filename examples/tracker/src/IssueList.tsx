import { memo, useEffect, useRef, useState } from 'react'
import { local } from 'tidewire/local'
import { usePagedQuery } from 'tidewire/react'
import { Avatar, Create, PRIORITIES, tint } from './parts'
import { client } from './session'
import { createIssue, type IssuesRow, issues, type ProjectsRow } from './tidewire.gen'

type Filter = Parameters<typeof issues>[0]

/** These results answer the other state, the other orders and a search at once, also offline. */
function preload(project: string): () => void {
  const filters: Filter[] = [
    { project, state: 'open', limit: 320 },
    { project, state: 'closed' },
    { project, state: 'open', order: 'oldest' },
    { project, state: 'open', order: 'priority' },
    { project, state: 'open', order: 'title' },
  ]
  const stops = filters.map((filter) => local.preload(issues(filter)))
  return () => {
    for (const stop of stops) stop()
  }
}

export function IssueList({ project, selected }: { project: ProjectsRow; selected?: string }) {
  const [filter, setFilter] = useState<Filter>({ project: project.id, state: 'open' })
  const page = usePagedQuery(issues(filter), { keepPrevious: true })
  const scroller = useRef<HTMLDivElement>(null)
  useEffect(() => preload(project.id), [project.id])
  const waiting = page.provisional ? 'No matches on this device' : 'Loading…'

  function change({ target }: { target: { name: string; value: string } }) {
    setFilter({ ...filter, [target.name]: target.value || undefined })
    scroller.current?.scrollTo(0, 0)
  }

  function create(title: string) {
    const id = local.id()
    client.mutate(createIssue({ id, project: project.id, title }))
    location.hash = `/${project.id}/${id}`
  }

  function loadNearEdges() {
    if (!scroller.current || page.error) return
    const { scrollTop, scrollHeight, clientHeight } = scroller.current
    if (scrollHeight - scrollTop < 2 * clientHeight) page.loadMore()
    else if (scrollTop < clientHeight) page.loadPrevious()
    // Browsers do not anchor the scroll position at exactly 0.
    if (page.hasPrevious && scrollTop === 0) scroller.current.scrollTop = 1
  }
  useEffect(loadNearEdges)

  return (
    <main>
      <header>
        <h1>{project.name}</h1>
        <input name="search" type="search" aria-label="Search" placeholder="Search" onChange={change} />
        <select name="state" aria-label="Show" onChange={change}>
          <option value="open">Open</option>
          <option value="closed">Closed</option>
        </select>
        <select name="order" aria-label="Sort" onChange={change}>
          <option value="">Newest</option>
          <option value="oldest">Oldest</option>
          <option value="priority">Priority</option>
          <option value="title">Title</option>
          <option value="match">Best match</option>
        </select>
      </header>
      <Create label="New issue" onCreate={create} />
      <div
        className="issues"
        data-previous={page.previous}
        ref={scroller}
        onScroll={loadNearEdges}
        aria-busy={page.status === 'loading' || page.loadingMore}
      >
        {page.rows.map((issue) => (
          <Row key={issue.id} issue={issue} selected={issue.id === selected} />
        ))}
        {!page.rows.length && (
          <p className="empty">{page.error?.message ?? (page.status === 'loading' ? waiting : 'No issues')}</p>
        )}
      </div>
      <p className="notice" role="status">
        {page.previous && 'These are the previous results. Loading…'}
        {page.provisional && page.rows.length > 0 && 'From this device. The server may have more.'}
      </p>
    </main>
  )
}

const Row = memo(({ issue, selected }: { issue: IssuesRow; selected: boolean }) => (
  <a href={`#/${issue.project_id}/${issue.id}`} aria-current={selected || undefined}>
    <small className={`priority-${issue.priority}`}>{PRIORITIES[issue.priority]}</small>
    <span className="title">{issue.title}</span>
    {issue.labels.map(({ id, name, hue }) => (
      <span key={id} className="label tint" style={tint(hue)}>
        {name}
      </span>
    ))}
    <small className="replies" title="Comments">
      {(issue.lastReply ?? 0) > (issue.visit?.seen ?? 0) && <span className="dot" role="img" aria-label="unread" />}
      {issue.comments || ''}
    </small>
    <Avatar user={issue.assignee} />
  </a>
))
