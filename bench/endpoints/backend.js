// Serves GET /board?project=…&user=… with the rows of the query "board" in config/board.yaml.
// The standard input has the settings as JSON.
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { and, asc, desc, eq, sql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import pg from 'pg'
import { liveEndpoints } from '../../js/dist/endpoints/index.js'
import * as schema from './schema.js'

const { port, database, tidewire } = await json(process.stdin)
const live = liveEndpoints({ url: `http://${tidewire}`, key: 'bench-backend-key-of-at-least-32-bytes' })
const db = drizzle(live.trace(new pg.Pool({ connectionString: database })), { schema })
const { issue, issueLabel, member } = schema

// The statements are prepared, so that two cores can serve the polling.
const membership = db
  .select()
  .from(member)
  .where(and(eq(member.person_id, sql.placeholder('user')), eq(member.project_id, sql.placeholder('project'))))
  .prepare('membership')

const board = db.query.issue
  .findMany({
    where: eq(issue.project_id, sql.placeholder('project')),
    orderBy: desc(issue.id),
    limit: 50,
    with: { assignee: true, creator: true, labels: { orderBy: asc(issueLabel.label_id), with: { label: true } } },
    extras: { comments: sql`(select count(*)::int from comment where comment.issue_id = ${issue.id})`.as('comments') },
  })
  .prepare('board')

async function serve(request, response) {
  const { pathname, searchParams } = new URL(request.url, 'http://backend')
  if (pathname === '/ready') return response.end()
  const input = { user: Number(searchParams.get('user')), project: Number(searchParams.get('project')) }
  const memberships = await membership.execute(input)
  if (!memberships.length) return response.writeHead(403).end()
  const issues = await board.execute(input)
  response.setHeader('Content-Type', 'application/json')
  response.end(JSON.stringify(issues.map((one) => ({ ...one, labels: one.labels.map(({ label }) => label) }))))
}

createServer({ keepAliveTimeout: 60_000 }, live.node(serve)).listen(port, '127.0.0.1')
