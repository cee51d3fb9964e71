// Starts PostgreSQL, Tidewire and Next.js, and stops all of them when one ends.
// With --production, it builds the application first.
import { execFileSync, spawn } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { startPostgres, waitForDatabase } from './postgres.mjs'

const { env } = process
const production = process.argv.includes('--production')
const port = env.PORT ?? '3000'

/**
 * Returns a secret that stays the same between runs, so that sessions survive a restart.
 * @param {string} name
 */
function secret(name) {
  const file = `.data/${name}.secret`
  if (!existsSync(file)) writeFileSync(file, randomBytes(32).toString('hex'), { mode: 0o600 })
  return readFileSync(file, 'utf8')
}

/** @type {import('node:child_process').ChildProcess[]} */
const children = []

/** Stops PostgreSQL last, because the others report errors if they lose their connections. */
async function stop() {
  const exits = []
  for (const child of children.filter((child) => child !== database)) {
    const wasRunning = child.kill('SIGINT')
    if (wasRunning) exits.push(once(child, 'exit'))
  }
  await Promise.all(exits)
  database.kill('SIGINT')
}

/** @param {import('node:child_process').ChildProcess} child */
function supervise(child) {
  children.push(child)
  child.once('exit', (code) => {
    process.exitCode ||= code ?? 0
    stop()
  })
}

mkdirSync('.data', { recursive: true })
env.SITE_URL ??= `http://localhost:${port}`
env.TIDEWIRE_ADDR ??= '127.0.0.1:8080'
env.TIDEWIRE_URL ??= `http://${env.TIDEWIRE_ADDR}`
env.TIDEWIRE_KEY ??= secret('key')
env.APP_SECRET ??= secret('app')
env.GUEST_SECRET ??= secret('guest')
env.BETTER_AUTH_SECRET ??= secret('auth')

const databasePort = Number(env.DATABASE_PORT ?? 5433)
// An exported DATABASE_URL probably belongs to another project, and drizzle-kit would drop its tables.
env.DATABASE_URL = `postgres://postgres@127.0.0.1:${databasePort}/postgres?sslmode=disable`
const database = startPostgres(resolve('.data/postgres'), databasePort, { detached: true })
supervise(database)
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, stop)
// After an uncaught error, there is no time to wait for anything.
process.on('exit', () => {
  for (const child of children) child.kill('SIGINT')
})
await waitForDatabase(env.DATABASE_URL)

execFileSync('drizzle-kit', ['push'], { stdio: 'inherit' })
if (production) execFileSync('next', ['build'], { stdio: 'inherit' })
supervise(spawn('tidewire', ['serve'], { stdio: 'inherit' }))
// Next.js prints this host, and signing in works only at the origin of SITE_URL.
supervise(spawn('next', [production ? 'start' : 'dev', '-H', 'localhost', '-p', port], { stdio: 'inherit' }))
