import { execFileSync } from 'node:child_process'
import { mkdtempSync } from 'node:fs'
import { join } from 'node:path'
import { inject } from 'vitest'
import { SECRET } from '../jwt.js'
import { DemoServer } from '../server.js'

/** Starts a server on a new SQLite database. It accepts the tokens of `sign`. */
export async function serveWithTokens(config: string, schema: string) {
  const file = join(mkdtempSync(join(inject('folder'), 'native-')), 'app.db')
  /** Runs SQL, and returns a line for each row. */
  const sql = (text: string) =>
    execFileSync('sqlite3', ['-cmd', '.timeout 5000', file, text], { encoding: 'utf8' }).split('\n').slice(0, -1)
  sql(schema)
  const server = await DemoServer.start(`database: sqlite:${file}\nauth: {jwt: {secret: ${SECRET}}}\n${config}`)
  return { url: server.url, sql, stop: () => server.stop() }
}
