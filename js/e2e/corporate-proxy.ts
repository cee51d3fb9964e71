import { once } from 'node:events'
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import type { Duplex } from 'node:stream'
import { buffer } from 'node:stream/consumers'

export interface Habits {
  /** What becomes of an upgrade. Default: it is rejected. */
  readonly upgrades?: 'reject' | 'swallow'
  /** A response is passed on only when it is complete. */
  readonly buffers?: boolean
  /** A response is cut after this time. */
  readonly cutsAfterMs?: number
  /** Chooses what goes wrong with a request. */
  readonly fault?: () => 'lose request' | 'lose response' | 'repeat' | undefined
}

/** The kinds of proxy that block WebSocket. */
export const PROXIES = {
  rejects: {},
  swallows: { upgrades: 'swallow' },
  'swallows and buffers': { upgrades: 'swallow', buffers: true },
  cuts: { cutsAfterMs: 5000 },
} satisfies Record<string, Habits>

/**
 * Starts a proxy that lets no WebSocket through, and takes its targets in turn. A browser can also
 * use it as a forward proxy. Whatever host a request names, it goes to a target.
 */
export async function startCorporateProxy(targets: readonly string[], habits: Habits, port = 0) {
  let turn = 0
  const counts = { cutReceives: 0, subscribes: 0 }
  function forward({ url = '', method, headers }: IncomingMessage, body: Buffer) {
    const target = targets[turn++ % targets.length] as string
    const { pathname, search } = new URL(url, target)
    return request(target, { path: pathname + search, method, headers }).end(body)
  }

  async function serve(near: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await buffer(near)
    const fault = habits.fault?.()
    if (fault === 'lose request') throw new Error(fault)
    if (fault === 'repeat') forward(near, body).on('error', () => {})
    const far = forward(near, body).on('error', () => response.destroy())
    if (near.url?.endsWith('/connections/send') && body.includes('subscribe')) counts.subscribes++
    const cutOff = () => {
      if (near.url?.endsWith('/connections/receive')) counts.cutReceives++
      response.destroy()
    }
    const cut = habits.cutsAfterMs && setTimeout(cutOff, habits.cutsAfterMs)
    response.on('close', () => {
      clearTimeout(cut)
      if (!response.writableFinished) far.destroy()
    })
    const [answer] = (await once(far, 'response')) as [IncomingMessage]
    if (fault === 'lose response') throw new Error(fault)
    const whole = habits.buffers ? await buffer(answer) : undefined
    response.writeHead(answer.statusCode ?? 502, answer.headers)
    if (whole) response.end(whole)
    else answer.on('error', () => response.destroy()).pipe(response)
  }

  const server = createServer((near, response) => void serve(near, response).catch(() => response.destroy()))
  const swallowed = new Set<Duplex>()
  const block = (_: IncomingMessage, socket: Duplex) => {
    socket.on('error', () => {})
    if (habits.upgrades === 'swallow') swallowed.add(socket)
    else socket.end('HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\n\r\n')
  }
  // A browser asks a forward proxy for a tunnel, in which it would then upgrade.
  server.on('upgrade', block).on('connect', block)
  // Closing an idle connection races with a client's next POST on it.
  server.keepAliveTimeout = 0
  await once(server.listen(port, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** The receive requests that were cut, and the send requests that have a subscription. */
    counts,
    stop() {
      for (const socket of swallowed) socket.destroy()
      server.close().closeAllConnections()
    },
  }
}
