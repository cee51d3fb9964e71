// Plain providers that hold copies of documents, for the tests of reused keys.
import { HocuspocusProvider, HocuspocusProviderWebsocket } from '@hocuspocus/provider'
import { expect, onTestFinished } from 'vitest'
import { WebsocketProvider } from 'y-websocket'
import * as Y from 'yjs'
import { type Database, textOf } from './documents.js'
import { sign } from './jwt.js'
import type { DemoServer } from './server.js'

export const REASON = 'this copy may be of a deleted row with the same key; open the document without it'
export const token = sign({ sub: 'ann' })
export const append = (doc: Y.Doc, text: string) => doc.getText('text').insert(textOf(doc).length, text)
export const load = (doc: Y.Doc, from: Y.Doc) => Y.applyUpdate(doc, Y.encodeStateAsUpdate(from))

/** Returns what a page has after it was loaded from the device. */
export function reloaded(from: Y.Doc): Y.Doc {
  const doc = new Y.Doc()
  load(doc, from)
  return doc
}

export function template(text: string): Uint8Array {
  const doc = new Y.Doc()
  doc.clientID = 1
  append(doc, text)
  return Y.encodeStateAsUpdate(doc)
}

export interface Connection {
  readonly refusals: string[]
  isSynced(): boolean
  disconnect(): Promise<void>
  reconnect(): void
}

export type Connect = (id: number, doc: Y.Doc) => Connection

export function hocuspocusAt(server: DemoServer, id: number, document: Y.Doc): Connection {
  const refusals: string[] = []
  const url = `${server.url.replace('http', 'ws')}/v1/hocuspocus`
  const socket = new HocuspocusProviderWebsocket({ url })
  const provider = new HocuspocusProvider({
    websocketProvider: socket,
    name: `page.${id}`,
    document,
    token,
    onAuthenticationFailed: ({ reason }) => refusals.push(reason),
  })
  provider.attach()
  onTestFinished(() => {
    provider.destroy()
    socket.destroy()
  })
  return {
    refusals,
    isSynced: () => provider.synced && !provider.hasUnsyncedChanges,
    async disconnect() {
      socket.disconnect()
      await expect.poll(() => socket.status).toBe('disconnected')
    },
    reconnect: () => void socket.connect(),
  }
}

export function yWebsocketAt(server: DemoServer, id: number, doc: Y.Doc): Connection {
  const refusals: string[] = []
  const provider = new WebsocketProvider(`${server.url.replace('http', 'ws')}/v1/yjs`, `page.${id}`, doc, {
    protocols: ['tidewire.yjs', `tidewire.token.${token}`],
    disableBc: true,
  })
  // The provider emits this only if it will not reconnect.
  provider.on('closed', ({ reason }) => refusals.push(reason))
  onTestFinished(() => provider.destroy())
  return {
    refusals,
    isSynced: () => provider.synced,
    disconnect: async () => provider.disconnect(),
    reconnect: () => provider.connect(),
  }
}

export async function open(connect: Connect, id: number, doc = new Y.Doc()) {
  const connection = connect(id, doc)
  await expect.poll(connection.isSynced).toBe(true)
  return { ...connection, doc }
}

export async function expectRefusalIn(database: Database, id: number, { refusals }: Connection): Promise<void> {
  const hasLeaked = () => Buffer.concat(database.rows(id)).includes('secret')
  await expect.poll(() => refusals.length > 0 || hasLeaked()).toBe(true)
  expect({ refusals, hasLeaked: hasLeaked() }).toEqual({ refusals: [REASON], hasLeaked: false })
}
