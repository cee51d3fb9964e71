import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { defineChannel, defineQuery } from '../../src/index.js'
import { type Actor, read } from '../../src/server/index.js'

const board = defineQuery<{ list: number }>('board')
const chat = defineChannel('chat.{room}')

// Shows K26.
describe('read', () => {
  let server: Server
  let options: { url: string; key: string }
  let handle: (request: IncomingMessage, response: ServerResponse) => void

  beforeAll(async () => {
    server = createServer((request, response) => handle(request, response))
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve))
    options = { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/`, key: 'secret' }
  })
  afterAll(() => {
    server.closeAllConnections()
    server.close()
  })
  /** Answers every request so, and returns what was asked. */
  function answers(status: number, body: unknown): string[] {
    const asked: string[] = []
    handle = ({ url, headers }, response) => {
      asked.push(decodeURIComponent(url ?? ''), headers.authorization ?? '')
      response.writeHead(status).end(typeof body === 'string' ? body : JSON.stringify(body))
    }
    return asked
  }

  it('gives the rows that an actor may see, and what a page needs to go on from them', async () => {
    const rows = { version: 12, epoch: 'e.1', key: ['id'], rows: [{ id: 1 }], sum: 'ab' }
    const asked = answers(200, { type: 'snapshot', qid: 'q', ...rows })
    expect(await read(board({ list: 7 }), { ...options, actor: { id: 'ann' } })).toEqual(rows)
    expect(asked).toEqual(['/v1/queries/board?input={"list":7}&actor={"id":"ann"}', 'Bearer secret'])
  })

  it('takes the actor of a handler or of connect as it is', async () => {
    const asked = answers(200, { epoch: 'e.1' })
    const anonymous: Actor = { id: undefined, claims: {} }
    await read(board({ list: 7 }), { ...options, actor: anonymous })
    await read(board({ list: 7 }), { ...options, actor: { id: 7, claims: { org: 'x' } } })
    expect(asked[0]).toContain('actor={"claims":{}}')
    expect(asked[2]).toContain('actor={"id":7,"claims":{"org":"x"}}')
  })

  it('gives the newest messages, and the position of the last of them', async () => {
    const message = { id: 'm', data: 1, offset: 8, from: { session: 's' } }
    // Another one has come while these were read.
    const asked = answers(200, { channel: 'chat.a=2E1', offset: 9, epoch: 'x', first: 1, messages: [{ ...message, time: '2026-01-01T00:00:00Z' }] })
    expect(await read(chat({ room: 'a.1' }), { ...options, last: 10 })).toEqual({ offset: 8, epoch: 'x', messages: [message] })
    expect(asked[0]).toBe('/v1/channels/chat.a=2E1/messages?last=10')
    const more = answers(200, { channel: 'chat.1', offset: 9, epoch: 'x', first: 10, messages: [] })
    for (const channel of [chat({ room: 1 }), 'chat.1']) expect(await read(channel, options)).toEqual({ offset: 9, epoch: 'x', messages: [] })
    expect(more[2]).toBe(more[0])
  })

  it.each([
    [{ id: 'eve' }, '{"id":"eve"}'],
    [{ id: undefined }, '{}'],
    [undefined, '{"id":null}'],
  ])('reads a channel for the actor %j', async (actor, sent) => {
    const asked = answers(200, { offset: 0, epoch: 'x', messages: [] })
    await read('chat.1', { ...options, actor })
    expect(asked[0]).toBe(`/v1/channels/chat.1/messages?last=50&actor=${sent}`)
  })

  it('rejects with the code of the server, or with what is wrong on the way, in time', async () => {
    answers(503, { code: 'DATABASE_UNAVAILABLE', detail: 'it is away', fix: 'Wait.', retryAfterMs: 1000 })
    await expect(read(board({ list: 7 }), options)).rejects.toMatchObject({ name: 'TidewireError', code: 'DATABASE_UNAVAILABLE', cause: 'it is away', fix: 'Wait.', retryAfterMs: 1000 })
    answers(502, '<html>')
    await expect(read(board({ list: 7 }), options)).rejects.toMatchObject({ code: 'CONNECTION_FAILED', cause: expect.stringContaining('502') })
    for (const [status, body] of [[502, { message: 'Bad gateway' }], [500, null], [200, {}], [200, null]] as const) {
      answers(status, body)
      for (const what of [board({ list: 7 }), 'chat.1'] as const) {
        await expect(read(what as string, options)).rejects.toMatchObject({ name: 'TidewireError', code: 'CONNECTION_FAILED', cause: expect.stringContaining(String(status)) })
      }
    }
    handle = () => {}
    await expect(read(board({ list: 7 }), { ...options, timeoutMs: 50 })).rejects.toMatchObject({ code: 'ANSWER_TIMEOUT' })
    await expect(read(board({ list: 7 }), { ...options, url: 'nowhere' })).rejects.toMatchObject({ code: 'CONNECTION_FAILED' })
  })
})
