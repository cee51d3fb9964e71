// What pages show when they reconnect. Their limit on holding frames never expires here, so a frame
// that waits is never shown, and no result depends on the speed of the machine.
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { describe, expect, it, onTestFinished } from 'vitest'
import { WebSocket, WebSocketServer } from 'ws'
import type { LinkedClient } from '../src/client/client.js'
import { defineQuery } from '../src/index.js'
import { allowSlowWorker, type Frame, launch } from './browser.js'
import { Fixture } from './fixture.js'
import type { Page } from './fixtures/resumption.js'
import { startGeneratedApp } from './generated-app.js'

declare const page: Page

const SCHEMA = `
CREATE TABLE members (project int, name text, PRIMARY KEY (project, name));
CREATE TABLE cards (id integer PRIMARY KEY, project int NOT NULL, lane int NOT NULL);
INSERT INTO members VALUES (1, 'ann'), (2, 'ann'), (3, 'ann');
INSERT INTO cards VALUES (1, 1, 0), (2, 2, 0), (3, 3, 1), (4, 1, 1);`
const CONFIG = `
entities:
  - {name: card, from: cards, visible: project IN (SELECT project FROM members WHERE name = $actor.id)}
queries:
  - {name: lane, entity: card, where: lane = $lane, order: id, guard: authenticated}
`
const MOVE = 'UPDATE cards SET lane = 1 - lane WHERE id = 1'
const poll = <T>(read: () => T) => expect.poll(read, { interval: 10 })

/** A proxy for sockets that can lose chosen frames of the server. */
async function startGate(target: string) {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0 })
  await once(server, 'listening')
  const gate = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    loses: (_: Frame): boolean => false,
    lost: 0,
    cut(): void {
      for (const socket of server.clients) socket.terminate()
    },
  }
  server.on('connection', (near, { url, headers }) => {
    const far = new WebSocket(target.replace('http', 'ws') + url, headers['sec-websocket-protocol']?.split(/, */))
    const opened = new Promise((resolve) => far.on('open', resolve))
    near.on('message', (text) => opened.then(() => far.send(String(text))))
    far.on('message', (text) => {
      if (near.readyState !== WebSocket.OPEN) return
      if (gate.loses(JSON.parse(String(text)))) gate.lost++
      else near.send(String(text))
    })
    for (const event of ['close', 'error']) {
      near.on(event, () => far.terminate())
      far.on(event, () => near.terminate())
    }
  })
  onTestFinished(() => {
    gate.cut()
    server.close()
  })
  return gate
}

async function start(flags: string) {
  const { app } = await startGeneratedApp(SCHEMA, CONFIG)
  onTestFinished(app.close)
  const device = app.as('ann')
  const gate = await startGate(app.url)
  const site = await Fixture.serve(gate.url, 'resumption.ts', {
    scripts: { '/relay.js': 'relay/worker.ts' },
    globals: { token: (device as unknown as LinkedClient)._options.token },
  })
  onTestFinished(() => site.stop())
  const browser = await launch()
  onTestFinished(() => browser.close())
  const context = await browser.newContext()
  await allowSlowWorker(context)
  const tabs = [await context.newPage(), await context.newPage()] as const
  for (const tab of tabs) await tab.goto(`${site.url}/?${flags}`)

  // Another device tells when the server has a commit, and keeps the results from expiring.
  const lanes = [0, 1].map((lane) => device.query(defineQuery<{ lane: number }>('lane')({ lane })))
  for (const lane of lanes) lane.subscribe(() => {})
  const served = () => lanes.map((lane) => lane.getSnapshot().rows.map(({ id }) => id)).join('|')

  /** Waits until both tabs show a board, and returns the boards that each has shown on the way. */
  async function shows(board: string): Promise<string[][]> {
    for (const tab of tabs) {
      await poll(() => tab.evaluate(() => [page.boards.at(-1), page.isLive()])).toEqual([board, true])
      expect(await tab.evaluate(() => page.isShared())).toBe(flags.includes('share'))
    }
    return Promise.all(tabs.map((tab) => tab.evaluate(() => page.boards.splice(0, page.boards.length - 1).slice(1))))
  }

  /** Commits a statement of which the tabs hear nothing. */
  async function miss(sql: string, board: string): Promise<void> {
    gate.loses = () => true
    await app.sql(sql)
    await poll(served).toBe(board)
  }

  function reconnect(loses: typeof gate.loses = () => false): void {
    gate.cut()
    gate.loses = loses
    gate.lost = 0
  }

  await poll(served).toBe('1,2|3,4')
  await shows('1,2|3,4')
  return { app, gate, tabs, shows, miss, reconnect }
}

/** Without this frame, a page never learns that its queries have caught up. */
const isReached = ({ type }: Frame) => type === 'reached'

describe.each(['alone', 'share&instant'])('after a reconnect (%s)', (flags) => {
  it('a move under an access rule shows in one frame', async () => {
    const { shows, miss, reconnect } = await start(flags)
    const [there, back] = ['2|1,3,4', '1,2|3,4']
    for (const boards of [[there], [back], [there, back, there]]) {
      for (const board of boards) await miss(MOVE, board)
      reconnect()
      expect(await shows(boards.at(-1) as string)).toEqual([[], []])
    }
  })

  it.each([
    ['shows a move in one frame', 'UPDATE cards SET lane = 1 WHERE id = 2', '|1,2,3,4', undefined],
    ['does not wait with a revocation', 'DELETE FROM members WHERE project = 2', '|1,3,4', isReached],
  ])('a tab that returns after another %s', async (_, sql, board, loses) => {
    const { app, gate, tabs, shows, miss, reconnect } = await start(flags)
    const [early, late] = tabs
    const earlyBoard = () => early.evaluate(() => page.boards.at(-1))
    await late.evaluate(() => page.sleep())
    await miss(MOVE, '2|1,3,4')
    reconnect()
    await poll(earlyBoard).toBe('2|1,3,4')
    await app.sql(sql)
    await poll(earlyBoard).toBe(board)
    if (loses) gate.loses = loses
    await late.evaluate(() => page.wake())
    const [, between] = await shows(board)
    if (!loses) expect(between).toEqual([])
  })

  it('a revocation waits for nothing', async () => {
    const { app, gate, tabs, shows, miss, reconnect } = await start(flags)
    await miss('UPDATE cards SET project = 9 WHERE id = 4', '1,2|3')
    reconnect(isReached)
    await shows('1,2|3')

    // A later move must not make the missed versions harmless.
    await miss('DELETE FROM members WHERE project = 2', '1|3')
    await miss(MOVE, '|1,3')
    reconnect(isReached)
    await shows('|1,3')

    // This revocation comes while both tabs hold a move.
    await miss(MOVE, '1|3')
    reconnect(isReached)
    await poll(() => gate.lost).toBeGreaterThanOrEqual(2)
    for (const tab of tabs) expect(await tab.evaluate(() => page.boards)).toEqual(['|1,3'])
    await app.sql('DELETE FROM members WHERE project = 3')
    await shows('1|')
  })
})
