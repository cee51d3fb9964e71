import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'

/** Creates and fills the tables, unless they exist. */
function prepare(cwd: string, database: string): void {
  const sqlite = database.startsWith('sqlite:')
  const args = sqlite ? ['-bail', database.slice('sqlite:'.length)] : ['-Xq', '-v', 'ON_ERROR_STOP=1', database]
  const run = (input: string) => execFileSync(sqlite ? 'sqlite3' : 'psql', args, { cwd, input, stdio: 'pipe' })
  try {
    run('SELECT 1 FROM visits LIMIT 1;')
  } catch {
    const files = ['schema.sql', 'dev/seed.sql', sqlite ? 'search.sqlite.sql' : 'search.postgres.sql']
    run(`BEGIN;\n${files.map((file) => readFileSync(join(cwd, file))).join('')}COMMIT;`)
  }
}

export function startBackend(cwd: string, secret: string): ChildProcess {
  prepare(cwd, process.env.TRACKER_DATABASE || 'sqlite:tracker.db')
  return spawn('tidewire', ['serve'], { cwd, env: { ...process.env, JWT_SECRET: secret }, stdio: 'inherit' })
}
