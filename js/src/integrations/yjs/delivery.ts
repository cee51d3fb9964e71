import * as Y from 'yjs'
import { createTimer } from '../../util/timer.js'
import { noteConfirmation } from './confirmation.js'
import { type Copy, isSetAside } from './copies.js'
import { DeviceCopy } from './device.js'
import { afterOpening, originOf } from './lineage.js'
import * as wire from './messages.js'
import { Saver } from './saver.js'
import type { DocumentSocket, Member, Outage } from './socket.js'

const TIMEOUT_MS = 60_000

/** `answered` means that asking again soon would change nothing. */
export type Outcome = 'answered' | 'failed'

/**
 * Asks the server about one copy that the page does not have open. It sends what is unsaved, and
 * erases a saved copy that is denied. It takes no content from the server, so it suits every
 * version of the editor.
 */
export class Delivery implements Member {
  address: string | undefined
  readonly outcome: Promise<Outcome>
  readonly #copy: Copy
  readonly #user: string
  readonly #socket: DocumentSocket
  readonly #doc = new Y.Doc()
  readonly #device: DeviceCopy
  readonly #saver: Saver
  readonly #timeout = createTimer()
  /** Undefined after the end. */
  #resolve: ((outcome: Outcome) => void) | undefined

  constructor(copy: Copy, user: string, socket: DocumentSocket) {
    this.#copy = copy
    this.#user = user
    this.#socket = socket
    this.outcome = new Promise((resolve) => {
      this.#resolve = resolve
    })
    this.#saver = new Saver(this.#doc, { send: (...parts) => this.#send(wire.SYNC, ...parts), retry: () => {} })
    this.#device = new DeviceCopy(copy, this.#doc)
    this.#timeout._set(TIMEOUT_MS, () => this.end('failed'))
    void this.#device.loaded.then(() => this.#start())
  }

  #start(): void {
    if (!this.#resolve) return
    if (!this.#device.durable) this.end('failed')
    else if (this.#doc.store.clients.size === 0 && !this.#device.unsaved) this.end('answered')
    else this.#socket.join(this)
  }

  end(outcome: Outcome): void {
    if (!this.#resolve) return
    this.#resolve(outcome)
    this.#resolve = undefined
    this.#send(wire.CLOSE)
    this.address = undefined
    this.#timeout._clear()
    this.#socket.leave(this)
    this.#device.close()
    this.#doc.destroy()
  }

  connected(): void {
    this.address = wire.newAddress(this.#copy.name, wire.MAX_EDITOR_VERSION)
    this.#socket.token().then(
      (token) => this.#send(wire.AUTH, wire.TOKEN, token),
      () => this.end('failed'),
    )
  }

  lost({ status }: Outage): void {
    if (this.address || status !== 'connecting') this.end('failed')
  }

  #send(...parts: wire.Part[]): void {
    if (this.address) this.#socket.send(this.address, ...parts)
  }

  take(reader: wire.Reader): void {
    const type = reader.number()
    if (type === wire.STATELESS) this.#takeNotice(JSON.parse(reader.text()))
    else if (type === wire.AUTH) this.#takeAuth(reader.number(), reader.text())
    else if (type === wire.STATUS) this.#takeStatus(reader.number() === 1)
    else if (type === wire.SYNC && reader.number() === wire.VECTOR) this.#saver.sendDifference(reader.bytes(), false)
    if (this.#saver.state.kind === 'too-large') this.end('answered')
  }

  #takeNotice(notice: wire.Notice): void {
    if (notice.type === 'opened') this.#opened(notice)
    else if (notice.type === 'too-large') this.end('answered')
    else if (notice.type !== 'closed') return
    else if (notice.code === wire.FORBIDDEN) this.#denied()
    else {
      if (notice.code === wire.UNAUTHORIZED) this.#socket.expireToken()
      this.end('failed')
    }
  }

  #opened(opened: wire.Opened): void {
    const { actor, maxBytes, minEditorVersion = 0 } = opened
    const device = this.#device
    this.#saver.maxBytes = maxBytes
    const origin = originOf(device.lineage, opened, device.mayBeUnsaved)
    if (actor === this.#user) noteConfirmation(this.#copy)
    if (actor !== this.#user) this.end('failed')
    else if (origin === 'uncertain' || isSetAside(this.#copy)) this.end('answered')
    else if (this.#copy.editorVersion < minEditorVersion && device.isSuspect) this.end('answered')
    else device.setLineage(afterOpening(device.lineage, opened))
  }

  #takeAuth(step: number, scope: string): void {
    if (step === wire.DENIED) this.#denied()
    if (step !== wire.GRANTED) return
    const writable = scope === 'read-write'
    this.#device.granted(writable)
    noteConfirmation(this.#copy) // An earlier server sends no notice.
    if (writable && this.#device.mayBeUnsaved) this.#send(wire.SYNC, wire.VECTOR, Y.encodeStateVector(this.#doc))
    else this.end('answered')
  }

  #takeStatus(stored: boolean): void {
    if (stored) this.#device.settled(true)
    this.end(stored ? 'answered' : 'failed')
  }

  #denied(): void {
    this.#device.denied()
    this.end('answered')
  }
}
