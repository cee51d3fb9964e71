import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import express from 'express'
import { Webhook } from 'standardwebhooks'
import { expect, it, onTestFinished } from 'vitest'
import { createBackend, toNodeHandler } from '../src/server/index.js'

const SECRET = `whsec_${btoa('the-secret-that-the-backend-has')}`
const errors: string[] = []
const handler = createBackend({ secret: SECRET }).handler({ onError: (error) => errors.push(String(error)) })

it.each([
  ['no body parser', [], 200],
  ['express.raw', [express.raw({ type: '*/*' })], 200],
  ['express.text', [express.text({ type: '*/*' })], 200],
  ['express.json', [express.json({ type: '*/*' })], 500],
])('runs in Express behind %s', async (_, parsers, status) => {
  const http = express()
    .use('/tidewire', ...parsers, toNodeHandler(handler))
    .listen(0, '127.0.0.1')
  onTestFinished(() => http.close().closeAllConnections())
  await once(http, 'listening')
  const url = `http://127.0.0.1:${(http.address() as AddressInfo).port}/tidewire`
  const post = async (body: string, signedBody = body) => {
    const time = new Date()
    const headers = {
      'webhook-id': '1',
      'webhook-timestamp': `${Math.floor(time.getTime() / 1000)}`,
      'webhook-signature': new Webhook(SECRET).sign('1', time, signedBody),
    }
    return (await fetch(url, { method: 'POST', headers, body })).status
  }
  expect(await post('{"ask": [], "text": "Möwe"}')).toBe(status)
  if (status === 500) expect(errors.at(-1)).toContain('before express.json()')
  else expect(await post('{"ask": []}', '')).toBe(401)
  expect((await fetch(url)).status).toBe(405)
})
