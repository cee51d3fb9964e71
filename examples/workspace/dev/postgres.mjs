import { execFileSync, spawn } from 'node:child_process'
import { chownSync, existsSync, mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import pg from 'pg'

/**
 * Debian keeps the server's programs out of the PATH.
 * @param {string} name
 */
function program(name) {
  const versions = '/usr/lib/postgresql'
  const candidates = existsSync(versions) ? readdirSync(versions).map((v) => join(versions, v, 'bin', name)) : []
  return candidates.find(existsSync) ?? name
}

/** PostgreSQL refuses to run as root. */
function serverUser() {
  if (process.getuid?.() !== 0) return undefined
  const id = (/** @type {string} */ flag) => Number(execFileSync('id', [flag, 'postgres']))
  return { uid: id('-u'), gid: id('-g') }
}

/**
 * Starts a PostgreSQL server with logical replication, and creates its data on the first run. It
 * trusts every local connection.
 * @param {string} folder
 * @param {number} port
 * @param {{ detached?: boolean }} options A detached server does not get the terminal's Ctrl-C.
 */
export function startPostgres(folder, port, { detached } = {}) {
  const user = serverUser()
  if (!existsSync(join(folder, 'PG_VERSION'))) {
    mkdirSync(folder, { recursive: true })
    if (user) chownSync(folder, user.uid, user.gid)
    execFileSync(program('initdb'), ['-D', folder, '-U', 'postgres', '--auth=trust', '-E', 'UTF8', '--locale=C'], user)
  }
  const settings = [`port=${port}`, 'listen_addresses=127.0.0.1', 'unix_socket_directories=', 'wal_level=logical']
  const flags = [...settings, 'log_min_messages=fatal'].flatMap((setting) => ['-c', setting])
  return spawn(program('postgres'), ['-D', folder, ...flags], { ...user, detached, stdio: 'inherit' })
}

/** @param {string} url */
export async function waitForDatabase(url) {
  for (let attemptsLeft = 100; ; attemptsLeft--) {
    const client = new pg.Client(url)
    try {
      await client.connect()
      return await client.end()
    } catch (error) {
      if (attemptsLeft === 0) throw error
      await setTimeout(200)
    }
  }
}
