import { createServer, type IncomingMessage, request as ask, type Server } from 'node:http'
import { type AddressInfo, connect } from 'node:net'
import { resolve } from 'node:path'
import type { Duplex } from 'node:stream'
import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'

const HERE = fileURLToPath(new URL('.', import.meta.url))
const PAGE = '<!doctype html><meta charset="utf-8"><title>fixture</title><div id="root"></div><script src="/globals.js"></script><script type="module" src="/fixture.js"></script>'
// The page's own things, and nothing else.
const POLICY = "default-src 'none'; script-src 'self'; connect-src 'self'; img-src 'self'"
/** With `stream` or `poll`, every page's client uses only that transport (`npm run e2e:http`). */
const TRANSPORT = process.env.TIDEWIRE_TEST_TRANSPORT
const CLIENT = TRANSPORT ? `${HERE}fixtures/over-http.ts` : `${HERE}../src/index.ts`

export interface FixtureOptions {
  /** What the fixture imports as tidewire: the sources, or the built package. */
  readonly entry?: 'source' | 'package'
  /** Other scripts by their path: programs of the folder src. */
  readonly scripts?: Readonly<Record<string, string>>
  /** What the fixture finds on its window. */
  readonly globals?: Readonly<Record<string, unknown>>
  /** Other folders with packages. */
  readonly nodePaths?: readonly string[]
  /** Packages that every importer gets from one place. */
  readonly alias?: Readonly<Record<string, string>>
  /** Whether the page can measure 5 µs instead of 100. */
  readonly precise?: boolean
  /** Leaves out the checks that libraries make during development. */
  readonly production?: boolean
}

/** Bundles a program of the folder fixtures, or of another by its whole path. */
export async function bundle(name: string, { entry = 'source', nodePaths = [], alias, production }: FixtureOptions = {}): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [resolve(HERE, 'fixtures', name)],
    bundle: true,
    minify: entry === 'package',
    format: 'esm',
    target: 'es2022',
    write: false,
    define: { 'process.env.NODE_ENV': production ? '"production"' : '"development"', ...(TRANSPORT && { TRANSPORT: JSON.stringify(TRANSPORT) }) },
    // Otherwise the package refers to itself, by what its package.json publishes.
    ...(entry === 'source' && { alias: { ...alias, tidewire: CLIENT, 'tidewire/react': `${HERE}../src/bindings/react.ts`, 'tidewire/local': `${HERE}../src/local/index.ts`, 'tidewire/orm': `${HERE}../src/orm/index.ts`, 'tidewire/yjs/react': `${HERE}../src/integrations/yjs/react.ts`, 'tidewire/yjs': `${HERE}../src/integrations/yjs/index.ts` } }),
    tsconfigRaw: {},
    nodePaths: [...nodePaths],
    logLevel: 'warning',
  })
  return outputFiles[0]?.text ?? ''
}

/**
 * A page with one fixture. Its sockets and its requests to the API go on to the server at target,
 * as through a reverse proxy.
 */
export class Fixture {
  readonly url: string
  readonly #server: Server
  readonly #sockets = new Set<Duplex>()

  private constructor(server: Server, sockets: Set<Duplex>) {
    this.#server = server
    this.#sockets = sockets
    this.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  }

  static async serve(target: string, name: string, options: FixtureOptions = {}): Promise<Fixture> {
    const files: Record<string, string> = {
      '/': PAGE,
      '/globals.js': `Object.assign(window, ${JSON.stringify(options.globals ?? {})})`,
      '/fixture.js': await bundle(name, options),
    }
    for (const [path, script] of Object.entries(options.scripts ?? {})) files[path] = await bundle(`../../src/${script}`, options)
    const server = createServer((request, response) => {
      const [path = ''] = (request.url ?? '').split('?')
      if (path.startsWith('/v1/')) {
        const { method, headers } = request
        const far = ask(new URL(request.url ?? path, target), { method, headers }, (answer) => {
          response.writeHead(answer.statusCode ?? 502, answer.headers)
          // A pipe alone would leave the page waiting for a response that was cut.
          answer.on('error', () => response.destroy()).pipe(response)
        })
        far.on('error', () => response.destroy())
        request.pipe(far)
        return
      }
      response.setHeader('content-security-policy', POLICY)
      if (options.precise) response.setHeader('cross-origin-opener-policy', 'same-origin').setHeader('cross-origin-embedder-policy', 'require-corp')
      response.setHeader('content-type', path.endsWith('.js') ? 'text/javascript' : 'text/html')
      response.statusCode = path in files ? 200 : 404
      response.end(files[path])
    })
    const sockets = new Set<Duplex>()
    server.on('upgrade', (request, near, head) => {
      if (TRANSPORT) return void near.destroy()
      const far = connect(Number(new URL(target).port), '127.0.0.1')
      for (const [from, to] of [[near, far], [far, near]] as const) {
        sockets.add(from)
        from.on('error', () => to.destroy())
        from.on('close', () => {
          sockets.delete(from)
          to.destroy()
        })
      }
      far.write(Buffer.concat([Buffer.from(headOf(request)), head]))
      near.pipe(far).pipe(near)
    })
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    return new Fixture(server, sockets)
  }

  stop(): void {
    for (const socket of this.#sockets) socket.destroy()
    this.#server.close()
    this.#server.closeAllConnections()
  }
}

function headOf({ method, url, rawHeaders }: IncomingMessage): string {
  let head = `${method} ${url} HTTP/1.1\r\n`
  for (let i = 0; i < rawHeaders.length; i += 2) head += `${rawHeaders[i]}: ${rawHeaders[i + 1]}\r\n`
  return `${head}\r\n`
}
