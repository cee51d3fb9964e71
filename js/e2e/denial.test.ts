// A denial takes a query's rows from the present client and from the previous one.
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import * as core from '../src/index.js'
import { local, type OutboxStorage } from '../src/local/index.js'
import * as previous from '../testdata/previous/client.js'
import { SECRET, sign } from './jwt.js'
import { startPostgres } from './postgres.js'
import { DemoServer } from './server.js'

const postgres = await startPostgres()
let server: DemoServer

beforeAll(async () => {
  if (!postgres) return
  postgres.sql(`
    CREATE ROLE authenticated; CREATE ROLE suspended;
    CREATE TABLE accounts (name text PRIMARY KEY);
    CREATE TABLE cards (number int PRIMARY KEY, title text);
    INSERT INTO cards VALUES (1, 'secret');
    CREATE FUNCTION has_account() RETURNS boolean STABLE SECURITY DEFINER LANGUAGE plpgsql AS $$ BEGIN
      IF EXISTS (SELECT FROM accounts WHERE name = current_setting('app.user')) THEN RETURN true; END IF;
      RAISE 'no account'; END $$;
    GRANT SELECT ON cards TO authenticated;
    ALTER TABLE cards ENABLE ROW LEVEL SECURITY;
    CREATE POLICY p ON cards USING (has_account())`)
  server = await DemoServer.start(`
database: ${postgres.url}
postgres: {row_security: {settings: {app.user: sub}}}
auth: {jwt: {secret: ${SECRET}}}
entities: [{name: card, from: cards, row_security: true}]
queries: [{name: board, entity: card, guard: 'actor.claims.level == "admin"'}]
`)
})
afterAll(async () => {
  await server?.stop()
  await postgres?.stop()
})

const LIBRARIES = { present: { ...core, local }, previous }
let users = 0

/** Opens the board for a new user. */
function open(release: keyof typeof LIBRARIES, transport: 'websocket' | 'stream' | 'poll') {
  users++
  const sub = `user${users}`
  const join = () => postgres?.sql(`INSERT INTO accounts VALUES ('${sub}')`)
  join()
  const stored = new Map<string, string>()
  const storage: OutboxStorage = {
    get: (key) => stored.get(key),
    set: (key, text) => void stored.set(key, text),
    delete: (key) => void stored.delete(key),
    keys: () => [...stored.keys()],
  }
  let claims = {}
  const client = LIBRARIES[release].createClient({
    url: `${server.url.replace('http', 'ws')}/v1/socket`,
    transports: [transport],
    token: () => sign({ sub, level: 'admin', ...claims }),
    local: LIBRARIES[release].local({ persist: true, storage, user: sub }),
  })
  const board = client.query('board')
  board.subscribe(() => {})
  const view = () => {
    const { status, rows, error } = board.getSnapshot()
    return [status, ...rows.map(({ title }) => title), error?.code].join(' ').trim()
  }
  return {
    client,
    join,
    view,
    leave: () => postgres?.sql(`DELETE FROM accounts WHERE name = '${sub}'`),
    isStored: () => [...stored.values()].some((text) => text.includes('secret')),
    signInWith(next: object) {
      claims = next
      client.signIn()
    },
  }
}

const CASES = (['present', 'previous'] as const).flatMap((release) =>
  (['websocket', 'stream', 'poll'] as const).flatMap((transport) =>
    (['policy', 'guard', 'role'] as const).map((cause) => ({ release, transport, cause })),
  ),
)

// The cases run side by side, because a client stores its rows only once a second.
it.skipIf(!postgres)('a denial empties the result and its stored copy, until access returns', async () => {
  const run = async ({ release, transport, cause }: (typeof CASES)[number]) => {
    const options = { message: `${release} over ${transport}, denied by its ${cause}` }
    const user = open(release, transport)
    onTestFinished(() => user.client.close())
    await expect.poll(user.view, options).toBe('live secret')
    await expect.poll(user.isStored, options).toBe(true)

    if (cause === 'policy') user.leave()
    else user.signInWith(cause === 'guard' ? { level: 'guest' } : { role: 'suspended' })
    await expect.poll(user.view, options).toBe('refused TOPIC_FORBIDDEN')
    await expect.poll(user.isStored, options).toBe(false)

    if (cause === 'policy') user.join()
    else user.signInWith({})
    await expect.poll(user.view, options).toBe('live secret')
  }
  await Promise.all(CASES.map(run))
})
