/// <reference types="node" />
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { Deferred } from '../../mutation/writing.js'
import { bigintAsText } from '../../util/json.js'
import type { TestServerOptions } from './types.js'

/** How much of the end of the server's log is kept for error messages. */
const LOG_CHARACTERS = 4000

/** The package's launcher is a script, which Windows cannot start without a shell. */
function findBinary(): string {
  const { platform, arch } = process
  const file = `@tidewire/cli-${platform}-${arch}/bin/tidewire${platform === 'win32' ? '.exe' : ''}`
  try {
    return createRequire(resolve('package.json')).resolve(file)
  } catch {
    return 'tidewire'
  }
}

/**
 * A `tidewire test-server`. It answers each line of its input with one line, in order, and cleans
 * up when its input ends. So it does not outlive this process, however that ends.
 */
export class ServerProcess {
  readonly #child: ChildProcessWithoutNullStreams
  readonly #waiting: Deferred[] = []
  /** Resolves with the failure of the process, or with undefined if it has ended well. */
  readonly #ended = new Deferred<Error | undefined>()
  #gone: Error | undefined
  #log = ''

  constructor({ binary = findBinary(), config, env }: TestServerOptions) {
    const args = ['test-server', ...(config ? ['--config', config] : [])]
    this.#child = spawn(binary, args, { env: { ...process.env, ...env } })
    this.#child.stdin.on('error', () => {}) // The end of the process reports the cause.
    this.#child.stderr.setEncoding('utf8').on('data', (text: string) => {
      this.#log = (this.#log + text).slice(-LOG_CHARACTERS)
    })
    createInterface({ input: this.#child.stdout }).on('line', (line) => this.#take(line))
    this.#child.on('error', ({ message }) => {
      this.#end(new Error(`could not run ${binary} (${message}); install it, or set the option binary`))
    })
    this.#child.on('close', (code, signal) => {
      // Exit code 2 is for unknown arguments.
      const advice = code === 2 ? '; it may be older than this package' : ''
      const failure = new Error(`${binary} ended with ${signal ?? `exit code ${code}`}${advice}\n${this.#log}`)
      this.#end(code === 0 ? undefined : failure)
    })
  }

  async _request<Result>(request: object): Promise<Result> {
    if (this.#gone) throw this.#gone
    const line = JSON.stringify(request, bigintAsText)
    const response = new Deferred()
    this.#waiting.push(response)
    this.#child.stdin.write(`${line}\n`)
    const { result, error } = (await response._promise) as { result: Result; error?: string }
    // The error is made here, so that its stack leads to the caller.
    if (error !== undefined) throw new Error(error)
    return result
  }

  async _close(): Promise<void> {
    this.#gone ??= new Error('the test server is closed')
    this.#child.stdin.end()
    const failure = await this.#ended._promise
    if (failure) throw failure
  }

  #take(line: string): void {
    const response = this.#waiting.shift()
    try {
      response?._resolve(JSON.parse(line))
    } catch {
      response?._reject(new Error(`the binary is not Tidewire's server; it printed: ${line}`))
    }
  }

  #end(failure: Error | undefined): void {
    this.#gone ??= failure ?? new Error('the test server has stopped')
    for (const response of this.#waiting.splice(0)) response._reject(this.#gone)
    this.#ended._resolve(failure)
  }
}
