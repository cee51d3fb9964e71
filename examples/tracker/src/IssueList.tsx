import { memo, useEffect, useRef } from 'react'
import { local } from 'tidewire/local'
import { usePagedQuery } from 'tidewire/react'
import { FilterBar } from './FilterBar'
import { Avatar, Create, PRIORITIES, tint } from './parts'
import { client } from './session'
import { createIssue, type IssuesRow, type ProjectsRow } from './tidewire.gen'
import { changeView, DEFAULT_VIEW, issuesOf, MAX_SEARCH, useView } from './view'

/** These results answer other filters, the other orders and a search at once, also offline. */
function preload(project: string): () => void {
  const queries = [
    issuesOf(project, DEFAULT_VIEW, 320),
    issuesOf(project, { ...DEFAULT_VIEW, state: 'closed' }),
    issuesOf(project, { ...DEFAULT_VIEW, sort: 'oldest' }),
    issuesOf(project, { ...DEFAULT_VIEW, sort: 'priority' }),
    issuesOf(project, { ...DEFAULT_VIEW, sort: 'title' }),
  ]
  const stops = queries.map((query) => local.preload(query))
  return () => {
    for (const stop of stops) stop()
  }
}

export function IssueList({ project, selected }: { project: ProjectsRow; selected?: string }) {
  const view = useView()
  const page = usePagedQuery(issuesOf(project.id, view), { keepPrevious: true })
  const scroller = useRef<HTMLDivElement>(null)
  useEffect(() => preload(project.id), [project.id])
  // biome-ignore lint/correctness/useExhaustiveDependencies: another view begins at the top
  useEffect(() => {
    scroller.current?.scrollTo(0, 0)
  }, [view])
  const waiting = page.provisional ? 'No matches on this device' : 'Loading…'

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
        <input
          type="search"
          aria-label="Search"
          placeholder="Search"
          maxLength={MAX_SEARCH}
          value={view.search}
          onChange={({ target }) => changeView({ search: target.value })}
        />
      </header>
      <FilterBar view={view} />
      <Create label="New issue" page={`#/${project.id}`} onCreate={create} />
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
          <p className="empty">{page.status === 'loading' ? waiting : (page.error?.message ?? 'No issues')}</p>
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
      {Number(issue.lastReply ?? 0) > Number(issue.visit?.seen ?? 0) && (
        <span className="dot" role="img" aria-label="unread" />
      )}
      {issue.comments || ''}
    </small>
    <Avatar user={issue.assignee} />
  </a>
))
