import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, readFileSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { inject } from 'vitest'
import { installApplication } from './locked.js'
import { DemoServer, freePort, until } from './server.js'

const KEY = 'e2e-key-of-the-backend'
const repository = fileURLToPath(new URL('../..', import.meta.url))

/** An application of `examples/starters`, installed from its lock file and built. */
export class Starter {
  readonly url: string
  /** What happens while the application reads rows for a page. */
  meanwhile = async () => {}
  readonly #database: string
  readonly #server: DemoServer
  readonly #reads: Server
  readonly #application: ChildProcess

  private constructor(url: string, database: string, server: DemoServer, reads: Server, application: ChildProcess) {
    this.url = url
    this.#database = database
    this.#server = server
    this.#reads = reads
    this.#application = application
  }

  /** Installs it with a packed copy of this package, and with additional files by their path. */
  static async start(name: string, packed: string, files: Readonly<Record<string, string>> = {}): Promise<Starter> {
    const folder = mkdtempSync(join(inject('folder'), 'starter-'))
    cpSync(join(repository, 'examples/starters'), folder, { recursive: true, filter: (file) => !/node_modules|\/\.\w+$/.test(file) })
    const port = await freePort()
    const url = `http://localhost:${port}`
    const database = join(folder, 'cards.db')
    execFileSync('sqlite3', [database], { input: readFileSync(join(folder, 'cards.sql')) })
    process.env['TIDEWIRE_KEY'] = KEY
    const server = await DemoServer.start(readFileSync(join(folder, 'tidewire.yaml'), 'utf8').replace('http://localhost:3000', url).replace('cards.db', database))

    let starter: Starter | undefined
    const reads = createServer(async (request, response) => {
      const answer = await fetch(server.url + request.url, { headers: { authorization: request.headers.authorization ?? '' } })
      const text = await answer.text()
      if (request.url?.includes('/queries/')) await starter?.meanwhile()
      response.writeHead(answer.status, { 'content-type': 'application/json' }).end(text)
    })
    await new Promise<void>((resolve) => reads.listen(0, '127.0.0.1', resolve))
    const { port: readsPort } = reads.address() as { port: number }

    const socket = `${server.url}/v1/socket`
    const cwd = join(folder, name)
    const env = {
      ...process.env,
      NODE_ENV: 'production',
      NEXT_TELEMETRY_DISABLED: '1',
      NUXT_TELEMETRY_DISABLED: '1',
      NEXT_PUBLIC_TIDEWIRE_URL: socket,
      VITE_TIDEWIRE_URL: socket,
      TIDEWIRE_URL: `http://127.0.0.1:${readsPort}`,
      HOST: '127.0.0.1',
      PORT: String(port),
    }
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(cwd, path)), { recursive: true })
      writeFileSync(join(cwd, path), text)
    }
    installApplication(cwd, packed)
    execFileSync('npm', ['run', 'build'], { cwd, env, stdio: 'pipe' })
    // Next.js ignores HOST, and would listen on every interface.
    const flags = name === 'next' ? ['--', '--hostname', '127.0.0.1'] : []
    // In a group of its own, which ends as a whole.
    const application = spawn('npm', ['start', ...flags], { cwd, env, stdio: 'ignore', detached: true })
    starter = new Starter(url, database, server, reads, application)
    await until('the application', () => fetch(url).then(({ ok }) => ok, () => false), 60_000)
    return starter
  }

  async stop(): Promise<void> {
    process.kill(-(this.#application.pid as number), 'SIGKILL')
    this.#reads.closeAllConnections()
    this.#reads.close()
    await this.#server.stop()
  }

  async publish(text: string): Promise<void> {
    await fetch(`${this.#server.url}/v1/channels/chat.general/messages`, { method: 'POST', headers: { authorization: `Bearer ${KEY}` }, body: JSON.stringify({ data: { text } }) })
  }

  /** Writes to the database, as any program does. */
  write(title: string): void {
    execFileSync('sqlite3', [this.#database, `PRAGMA busy_timeout = 5000; INSERT INTO cards (title) VALUES ('${title}')`])
  }

  /** Reads the titles of the cards from the database. */
  titles(): string[] {
    const query = 'SELECT title FROM cards ORDER BY id'
    return execFileSync('sqlite3', ['-cmd', '.timeout 5000', this.#database, query], { encoding: 'utf8' }).trim().split('\n')
  }
}

/** Packs the package as it is published. */
export function pack(): string {
  const folder = inject('folder')
  return join(folder, execFileSync('npm', ['pack', '--silent', '--ignore-scripts', '--pack-destination', folder], { cwd: join(repository, 'js'), encoding: 'utf8' }).trim())
}
