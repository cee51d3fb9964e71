// Serves GET /board?workspace=…&user=… with the open cards of a board of kanban_data.go. The
// standard input has the settings as JSON.
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { and, eq, sql } from 'drizzle-orm'
import { drizzle } from 'drizzle-orm/node-postgres'
import { boolean, integer, pgTable, text } from 'drizzle-orm/pg-core'
import pg from 'pg'

const { port, database, tidewire, dist } = await json(process.stdin)
const { liveEndpoints } = await import(`${dist}/endpoints/index.js`)
const live = liveEndpoints({ url: `http://${tidewire}`, key: 'bench-backend-key-of-at-least-32-bytes' })
const db = drizzle(live.trace(new pg.Pool({ connectionString: database })))

const workspace = pgTable('workspace', { id: integer(), slug: text() })
const member = pgTable('member', { workspace_id: integer(), person_id: integer() })
const person = pgTable('person', { id: integer(), name: text() })
const board = pgTable('board', { id: integer(), workspace_id: integer() })
const list = pgTable('list', { id: integer(), board_id: integer(), name: text() })
const checklist = pgTable('checklist', { id: integer(), card_id: integer() })
const item = pgTable('item', { checklist_id: integer(), done: boolean() })
const card = pgTable('card', {
  id: integer(),
  list_id: integer(),
  assignee_id: integer(),
  title: text(),
  position: integer(),
  closed: boolean(),
})

// The statements are prepared, so that two cores can serve the polling.
const membership = db
  .select({ id: workspace.id })
  .from(workspace)
  .innerJoin(member, eq(member.workspace_id, workspace.id))
  .where(and(eq(workspace.slug, sql.placeholder('slug')), eq(member.person_id, sql.placeholder('user'))))
  .prepare('membership')

const cards = db
  .select({
    id: card.id,
    list: list.name,
    title: card.title,
    position: card.position,
    assignee: person.name,
    done: item.done,
    comments: sql`(select count(*)::int from comment where comment.card_id = ${card.id})`,
  })
  .from(board)
  .innerJoin(list, eq(list.board_id, board.id))
  .innerJoin(card, eq(card.list_id, list.id))
  .leftJoin(checklist, eq(checklist.card_id, card.id))
  .leftJoin(item, eq(item.checklist_id, checklist.id))
  .leftJoin(person, eq(person.id, card.assignee_id))
  .where(and(eq(board.workspace_id, sql.placeholder('id')), eq(card.closed, false)))
  .orderBy(card.position, card.id)
  .prepare('cards')

async function serve(request, response) {
  const { pathname, searchParams } = new URL(request.url, 'http://backend')
  if (pathname === '/ready') return response.end()
  const [joined] = await membership.execute({ slug: searchParams.get('workspace'), user: searchParams.get('user') })
  if (!joined) return response.writeHead(403).end()
  const rows = await cards.execute(joined)
  response.setHeader('Content-Type', 'application/json')
  response.end(JSON.stringify(rows))
}

createServer({ keepAliveTimeout: 60_000 }, live.node(serve)).listen(port, '127.0.0.1')
