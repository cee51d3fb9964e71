// The fixture of Node: Express, with pg, mysql2 or node:sqlite.
import { readFile } from 'node:fs/promises'
import { DatabaseSync } from 'node:sqlite'
import { gunzipSync, gzipSync } from 'node:zlib'
import compression from 'compression'
import flash from 'connect-flash'
import cookieSession from 'cookie-session'
import express from 'express'
import session from 'express-session'
import mysql from 'mysql2/promise'
import pg from 'pg'
import { liveEndpoints } from '../../../../js/dist/endpoints/index.js'

const { DATABASE_URL, FIXTURE_DIR, FIXTURE_ROOT, PORT } = process.env
// These choose the session of the plays, and whether compression is `inside` or `outside` the adapter.
const { FIXTURE_SESSION = 'store', FIXTURE_COMPRESSION } = process.env
const live = liveEndpoints({ pages: true, skip: ['/skipped'], cachedPages: ['/play/listed'] })

/** Returns a function that runs a statement with `$1`, `$2` and so on, and returns its rows. */
function connect({ protocol, pathname }) {
  const withMarks = (sql) => sql.replaceAll(/\$\d/g, '?')
  if (protocol === 'mysql:') {
    const pool = live.trace(mysql.createPool(DATABASE_URL))
    return async (sql, values) => (await pool.execute(withMarks(sql), values))[0]
  }
  if (protocol === 'sqlite:') {
    const database = new DatabaseSync(pathname, { timeout: 60_000 })
    return async (sql, values) => {
      live.record(withMarks(sql), values)
      return database.prepare(withMarks(sql)).all(...values)
    }
  }
  const pool = live.trace(new pg.Pool({ connectionString: DATABASE_URL }))
  return async (text, values, name) => (await pool.query({ text, values, name })).rows
}

const query = connect(new URL(DATABASE_URL))
const titles = async (condition, values, name) =>
  (await query(`SELECT title FROM tasks WHERE ${condition}`, values, name)).map(({ title }) => title)
const read = (team) => titles('team_id = $1', [Number(team)])

const READS = {
  team: read,
  token: (token) => titles('token = $1', [token]),
  list: (teams) => titles('team_id = ANY($1)', [teams.split(',').map(Number)]),
  like: (team) => titles(`title LIKE 'a%' AND team_id = $1`, [Number(team)]),
  prepared: (team) => titles('team_id = $1', [Number(team)], 'of_team'),
}
const PAGE_HEADERS = { plain: { 'Cache-Control': 'private, max-age=60' }, etag: { ETag: '"v1"' } }

const app = express()
if (FIXTURE_COMPRESSION === 'outside') app.use(compression({ threshold: 0 }))
app.use(live.middleware)
if (FIXTURE_COMPRESSION === 'inside') app.use(compression({ threshold: 0 }))
app.use(async (request, _response, next) => {
  const member = request.get('X-Member')
  if (member) await query('SELECT name FROM members WHERE id = $1', [Number(member)])
  next()
})

// The session is in a store of express-session, or below /cookie in a cookie of cookie-session.
const store = new session.MemoryStore()
const [secret, maxAge] = ['the secret of the fixture', 3_600_000]
const inStore = session({ store, secret, cookie: { maxAge }, rolling: true, resave: false, saveUninitialized: false })
app.use(['/login', '/page/flash', '/own'], inStore, flash())
const inCookie = cookieSession({ name: 'in-cookie', secret, maxAge })
app.use('/cookie', inCookie, flash(), (request, _response, next) => {
  request.session.seenAt = Date.now()
  next()
})

app.get(['/login', '/cookie/login'], (request, response) => {
  request.flash('info', 'Welcome')
  response.end()
})

app.get(['/page/flash', '/cookie/flash'], async (request, response) => {
  await read(request.query.v)
  response.send(`<!doctype html><html><head></head><body><p>${request.flash('info')}</p></body></html>`)
})

// This store is as slow as one in another region. Its write would pause a page if it were recorded.
class SlowStore extends session.MemoryStore {
  set(...args) {
    live.record('UPDATE tasks SET views = 0 WHERE id = 9')
    setTimeout(() => super.set(...args), 150)
  }
}
const inSlowStore = session({ store: new SlowStore(), secret, resave: true, saveUninitialized: true })
app.get('/slow-store', inSlowStore, async (request, response) => {
  await read(request.query.v)
  response.send('<!doctype html><html><head></head><body></body></html>')
})

app.get('/own/visit', (_request, response) => response.end())
app.get('/own/rotate', (request, response) => request.session.regenerate(() => response.end()))
app.get('/expiries', (_request, response) => store.all((_error, sessions) => response.json(sessions)))

app.get(['/own/notify', '/cookie/notify'], (request, response) => {
  const seen = request.flash('info')
  request.flash('info', 'Added')
  response.json(seen)
})

async function playSession(request, response, changes) {
  const middleware = { store: inStore, slow: inSlowStore, cookie: inCookie }[FIXTURE_SESSION]
  await new Promise((resolve) => middleware(request, response, resolve))
  const played = Object.entries(request.session).filter(([key]) => key.startsWith('play_'))
  response.set('Played-Session', JSON.stringify(Object.fromEntries(played)))
  for (const [key, value] of Object.entries(changes)) {
    if (value === null) delete request.session[key]
    else request.session[key] = value
  }
}

async function servePlay(request, response) {
  const play = JSON.parse(await readFile(`${FIXTURE_DIR}/${request.params.name}.json`, 'utf8'))
  if (play.session) await playSession(request, response, play.session)
  for (const sql of play.statements ?? []) await query(sql, [])
  response.on('finish', async () => {
    for (const sql of play.late) await query(sql, [])
  })
  const headers = { ...play.headers, 'Played-Referer': request.get('Referer') ?? 'none' }
  const body = Buffer.from(play.body ?? '', 'base64')
  // The middleware compresses such a play anew. express-session splits only a body of known length.
  const sent = FIXTURE_COMPRESSION && request.get('Accept-Encoding') ? gunzipSync(body) : body
  if (play.session) response.status(play.status).set(headers).send(sent)
  else response.writeHead(play.status, headers).end(sent)
}
for (const route of ['play', 'late-1', 'late-2', 'late-3']) app.get(`/${route}/:name`, servePlay)

app.get('/tasks/:by', async (request, response) => {
  response.set('CDN-Cache-Control', 'max-age=60').json(await READS[request.params.by](request.query.v))
})

app.get(['/many', '/skipped/many'], async ({ query: { v, pad } }, response) => {
  for (let id = 1; id <= Number(v); id++) await titles('id = $1 AND title <> $2', [id, 'x'.repeat(Number(pad))])
  response.json([])
})

app.get('/plain', (_request, response) => response.json([]))

app.get('/status', async ({ query: { v } }, response) => {
  await read(v)
  if (v === '302') response.location('/page/plain')
  response.status(Number(v)).end()
})

app.get('/stream', async (request, response) => {
  await read(request.query.v)
  response.type('text/event-stream')
  const timer = setInterval(() => response.write('data: 1\n\n'), 50)
  response.on('close', () => clearInterval(timer))
})

app.all(['/page/:kind', '/skipped/page'], async (request, response) => {
  const { kind } = request.params
  const list = `<p>${await read(request.query.v)}</p>`
  if (kind === 'seen') await query('UPDATE tasks SET last_seen_at = CURRENT_TIMESTAMP WHERE team_id = $1', [Number(request.query.v)])
  const body = `<!doctype html><html><head><title>Café</title></head><body>${list}</body></html>`
  response.type('html').set(PAGE_HEADERS[kind] ?? {})
  if (kind === 'gzip' && request.get('Accept-Encoding')?.includes('gzip')) {
    response.set('Content-Encoding', 'gzip').send(gzipSync(body))
  } else {
    response.send(body)
  }
})

const site = FIXTURE_ROOT ? express().use(FIXTURE_ROOT, app) : app
if (process.argv[2] === 'test') {
  // As supertest does, this makes one request to a port of its own.
  const server = site.listen(0, '127.0.0.1', async () => {
    const response = await fetch(`http://127.0.0.1:${server.address().port}/page/plain?v=1`)
    process.stdout.write(await response.text(), () => process.exit())
  })
} else {
  site.listen(Number(PORT), '127.0.0.1')
}
