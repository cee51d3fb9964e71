import { HocuspocusProvider, type HocuspocusProviderWebsocket } from '@hocuspocus/provider'
import type { Doc } from 'yjs'
import { AWARENESS, type Part, Reader, STATELESS, SYNC, VECTOR } from './messages.js'

/**
 * Throws if the installed provider is too old. The peer range cannot say so, because it must also
 * admit the applications that use an older provider by itself.
 */
export function checkProvider(): void {
  if ('effectiveName' in HocuspocusProvider.prototype) return
  throw new Error('tidewire/yjs needs @hocuspocus/provider 4 or later; run npm install @hocuspocus/provider@4')
}

/**
 * Creates the provider that editors take. It applies what the server sends and shares cursors, but
 * has no socket: `send` gets its messages without their address. Its edits are left out, because
 * whoever sends those must count their acknowledgements.
 */
export function createProvider(name: string, document: Doc, send: (...parts: Part[]) => void): HocuspocusProvider {
  const nothing = () => {}
  const socket: Record<'on' | 'off' | 'attach' | 'detach' | 'send', (message: Uint8Array) => void> = {
    on: nothing,
    off: nothing,
    attach: nothing,
    detach: nothing,
    send(message) {
      const reader = new Reader(message)
      reader.text()
      const type = reader.number()
      if (type === AWARENESS || type === STATELESS) send(type, reader.bytes())
      else if (type === SYNC && reader.number() === VECTOR) send(SYNC, VECTOR, reader.bytes())
    },
  }
  const websocketProvider = socket as unknown as HocuspocusProviderWebsocket
  const provider = new HocuspocusProvider({ name, document, websocketProvider })
  provider.attach()
  return provider
}

/** Gives the provider the true number of messages that are not saved. */
export function setUnsynced(provider: HocuspocusProvider, count: number): void {
  if (provider.unsyncedChanges === count) return
  // This is the public way to make it emit its event.
  provider.unsyncedChanges = count - 1
  provider.incrementUnsyncedChanges()
}
