import { type HocuspocusProvider, WebSocketStatus } from '@hocuspocus/provider'
import * as Y from 'yjs'
import type { Backoff } from '../../util/backoff.js'
import { TidewireError } from '../../util/error.js'
import { createTimer } from '../../util/timer.js'
import { ageOf, noteConfirmation, PRECISION_MS, warnOfWithheld } from './confirmation.js'
import { type Copy, isSetAside } from './copies.js'
import { DeviceCopy } from './device.js'
import { Gate } from './gate.js'
import { afterOpening, isNewAuthor, type Lineage, originOf } from './lineage.js'
import * as wire from './messages.js'
import { createProvider, setUnsynced } from './provider.js'
import { Saver } from './saver.js'
import type { Content } from './set-aside.js'
import type { DocumentSocket, Member, Outage } from './socket.js'
import { absent, type DocumentState, type DocumentStatus } from './types.js'
import type { Unsaved } from './unsaved.js'

/** The server wakes most refused documents. The others are asked for again after this time. */
const DENIED_RETRY_MS = 25_000

export interface SessionOptions {
  readonly copy: Copy
  /** Empty for an anonymous client. */
  readonly user: string
  readonly socket: DocumentSocket
  readonly backoff: Backoff
  readonly persist: boolean
  /** Whether the copy is withheld if the last confirmation of access has lapsed. */
  readonly limited: boolean
  /** Whether a new copy starts from that of an earlier editor. */
  readonly inherits: boolean
  /** Edits that an earlier session could not save. */
  readonly unsaved: Uint8Array | undefined
  /** What is known of the row to which those edits belong. */
  readonly lineage: Lineage | undefined
  readonly changed: (state: DocumentState) => void
  /** The server takes the client's credential for that of another user. */
  readonly doubtUser: () => void
  /** The content may be that of another row. The session has to end. */
  readonly uncertain: (content: Content) => void
  /** The server has denied the document. */
  readonly denied: () => void
  /** The server has confirmed access for the first time in this session. */
  readonly confirmed: () => void
}

/** Whether the server has refused the document, and will say when to ask again. */
const isRefusal = (outage: Outage | undefined) =>
  outage?.status === 'denied' || !!outage?.unreadable || !!outage?.outdated

/** One user's copy of one document, and its connections one after another. */
export class Session implements Member {
  /** Each connection has its own, so that a late message of an earlier one is not heard. */
  address: string | undefined
  readonly #options: SessionOptions
  readonly #doc = new Y.Doc()
  /** A page may set another id later, to write a template. */
  readonly #randomClient = this.#doc.clientID
  readonly #saver: Saver
  readonly #retry = createTimer()
  readonly #device: DeviceCopy | undefined
  #provider: HocuspocusProvider | undefined
  /** Undefined while the server has the document open for this page. */
  #outage: Outage | undefined = { status: 'connecting' }
  /** As the server said last. */
  #writable: boolean | undefined
  #token: string | undefined
  #lineage: Lineage
  /** When this session last noted a confirmation of access, or 0. */
  #confirmedAt = 0
  #hasWarned = false
  #loaded = false
  #ended = false

  constructor(options: SessionOptions) {
    this.#options = options
    this.#saver = new Saver(this.#doc, {
      send: (step, update) => this.#send(wire.SYNC, step, update),
      retry: () => this.#reopen(),
    })
    if (options.unsaved) Y.applyUpdate(this.#doc, options.unsaved)
    this.#saver.dirty = !!options.unsaved
    this.#lineage = options.lineage ?? {}
    const { inherits, limited } = options
    if (options.persist && globalThis.indexedDB)
      this.#device = new DeviceCopy(options.copy, this.#doc, { changed: () => this.#publish(), inherits, limited })
    void Promise.resolve(this.#device?.loaded).then(() => this.#start())
  }

  /** Whether it has edits that it can still save by itself. */
  get isBusy(): boolean {
    if (isRefusal(this.#outage)) return false
    return this.unsaved && ['connecting', 'saving', 'offline'].includes(this.#status())
  }

  get unsaved(): boolean {
    return this.#saver.dirty || !!this.#device?.unsaved
  }

  get wasConfirmed(): boolean {
    return this.#confirmedAt > 0
  }

  /** Ends the session, and returns the document if this page has edits that are not saved. */
  end(): Unsaved | undefined {
    const durable = !!this.#device?.durable
    const unsaved = this.#saver.dirty
      ? { update: Y.encodeStateAsUpdate(this.#doc), durable, lineage: this.#lineage }
      : undefined
    this.#ended = true
    this.#disconnect({ status: 'offline' })
    this.#options.socket.leave(this)
    this.#device?.close()
    this.#provider?.destroy()
    this.#doc.destroy()
    return unsaved
  }

  #start(): void {
    if (this.#ended) return
    this.#writable = this.#device?.writable
    const hasContent = this.#doc.store.clients.size > 0 && !this.#device?.isWithheld
    this.#loaded = this.#device?.lineage.generation !== undefined && hasContent
    if (this.#device?.wasDenied) this.#outage = { status: 'denied', reason: 'access was denied when last connected' }
    // This listener comes first, so that no other sees an edit while the status is "saved".
    this.#doc.on('update', (update, origin, _, transaction) => {
      if (this.#device?.isLoading(origin)) this.#takeLateCopy(this.#device)
      if (origin !== this.#provider && !(origin instanceof Gate)) {
        this.#lineage = { editedAt: Date.now(), ...this.#lineage }
        this.#device?.edited()
        this.#saver.edited(update)
      }
      if (transaction.deleteSet.clients.size > 0) this.#saver.deleted()
      this.#publish()
    })
    this.#provider = createProvider(
      this.#options.copy.name,
      this.#doc,
      (...parts) => this.#outage || this.#send(...parts),
    )
    this.#options.socket.join(this)
    this.#publish()
  }

  /** The server has to open the document again, so that the copy is judged before it is sent. */
  #takeLateCopy(device: DeviceCopy): void {
    this.#send(wire.CLOSE)
    this.lost(this.#outage ?? { status: 'connecting' })
    void device.complete.then(() => {
      this.#lineage = { editedAt: this.#lineage.editedAt }
      if (this.#options.socket.isOpen && !this.#ended) this.#open()
    })
  }

  connected(): void {
    this.#open()
  }

  lost(outage: Outage): void {
    this.address = undefined
    // An outage does not give access back.
    this.#disconnect(this.#outage && isRefusal(this.#outage) ? this.#outage : outage)
  }

  /** The server would have closed the document if access had ended. */
  heard(): void {
    if (!this.#outage && ageOf(this.#confirmedAt) >= PRECISION_MS) this.#confirm()
  }

  #confirm(): void {
    const isFirst = !this.wasConfirmed
    this.#confirmedAt = Date.now()
    if (this.#device) noteConfirmation(this.#options.copy)
    this.#device?.release()
    if (isFirst) this.#options.confirmed()
  }

  #send(...parts: wire.Part[]): void {
    if (this.address) this.#options.socket.send(this.address, ...parts)
  }

  #open(): void {
    this.#retry._clear()
    this.#send(wire.CLOSE)
    const { name, editorVersion } = this.#options.copy
    this.address = wire.newAddress(name, editorVersion)
    void this.#sendToken()
  }

  #reopen(): void {
    this.#disconnect({ status: 'connecting' })
    if (this.#options.socket.isOpen && !this.#ended) this.#open()
  }

  async #sendToken(): Promise<void> {
    const { address } = this
    try {
      const token = await this.#options.socket.token()
      if (address !== this.address) return
      this.#token = token
      this.#send(wire.AUTH, wire.TOKEN, token)
    } catch (error) {
      // A document that is open goes on until its token expires.
      if (address !== this.address || !this.#outage) return
      const signedOut = error instanceof TidewireError && error.code === 'SOCKET_UNAUTHENTICATED'
      const reason = signedOut ? 'nobody is signed in' : 'no token could be fetched'
      this.#fail({ status: signedOut ? 'denied' : 'offline', reason }, signedOut ? DENIED_RETRY_MS : undefined)
    }
  }

  /**
   * Ends the present connection of the document. A refused one keeps its address, for its standby.
   */
  #disconnect(outage: Outage): void {
    const wasOpen = !this.#outage
    if (!isRefusal(outage)) {
      this.#send(wire.CLOSE)
      this.address = undefined
    }
    this.#outage = outage
    this.#retry._clear()
    this.#saver.reset()
    this.#publish()
    if (!wasOpen) return
    this.#provider?.onClose()
    this.#provider?.forwardStatus({ status: WebSocketStatus.Disconnected })
  }

  #fail(outage: Outage, delayMs = this.#options.backoff._next(), retry = () => this.#open()): void {
    this.#disconnect(outage)
    if (!this.#ended && this.#options.socket.isOpen) this.#retry._set(delayMs, retry)
  }

  take(reader: wire.Reader): void {
    const type = reader.number()
    if (type === wire.AUTH) this.#takeAuth(reader.number(), reader.text())
    else if (type === wire.STATELESS) this.#takeNotice(JSON.parse(reader.text()))
    else if (this.#outage || type === wire.CLOSE) return
    else if (type === wire.STATUS) this.#saver.answered(reader.number() === 1)
    else if (type === wire.SYNC && reader.number() === wire.VECTOR) this.#takeVector(reader.bytes())
    else this.#provider?.onMessage({ data: reader.message } as MessageEvent)
    this.#publish()
  }

  #takeAuth(step: number, text: string): void {
    if (step === wire.TOKEN) {
      this.#options.socket.expireToken(this.#token)
      void this.#sendToken()
    } else if (step === wire.GRANTED) this.#granted(text)
    else if (step === wire.DENIED) this.#closed(wire.FORBIDDEN, text) // from a server without notices
  }

  #granted(scope: string): void {
    const isNew = !!this.#outage
    const wasWritable = this.#writable
    this.#writable = scope === 'read-write'
    this.#device?.granted(this.#writable)
    if (!isNew && this.#writable && !wasWritable) {
      this.#reopen()
      return
    }
    this.#outage = undefined
    if (!this.#writable) this.#saver.reset()
    const provider = this.#provider
    provider?.authenticatedHandler(scope)
    if (!isNew) return
    provider?.forwardStatus({ status: WebSocketStatus.Connected })
    // Peers ignore a cursor whose clock has not advanced since it was removed.
    provider?.awareness?.setLocalState(provider.awareness.getLocalState())
    provider?.startSync()
  }

  #takeVector(vector: Uint8Array): void {
    const { socket, backoff } = this.#options
    socket.synced()
    this.#loaded = true
    this.#noteSaved(vector)
    if (this.#writable) this.#saver.sendDifference(vector, backoff._failures > 0)
    else backoff._failures = 0
  }

  #noteSaved(vector: Uint8Array): void {
    this.#lineage = { ...this.#lineage, saved: Y.decodeStateVector(vector) }
    if (!isNewAuthor(this.#lineage, this.#randomClient)) return
    this.#lineage = { ...this.#lineage, authors: [...(this.#lineage.authors ?? []), this.#randomClient] }
    this.#device?.setLineage(this.#lineage)
  }

  #takeNotice(notice: wire.Notice): void {
    if (notice.type === 'closed' && notice.minEditorVersion)
      this.#fail({ status: 'offline', reason: notice.reason, outdated: true }, DENIED_RETRY_MS)
    else if (notice.type === 'closed') this.#closed(notice.code, notice.reason)
    else if (notice.type === 'too-large') this.#saver.overflowed(notice.maxBytes)
    else if (notice.type !== 'opened') return
    else if (notice.actor === this.#options.user) this.#opened(notice)
    // One user's edits must never be stored as those of another.
    else this.#fail({ status: 'offline', reason: 'another user has signed in' }, undefined, this.#options.doubtUser)
  }

  #opened(opened: wire.Opened): void {
    this.#saver.maxBytes = opened.maxBytes
    // Until this page has been connected, the device knows more about the content.
    const isNew = this.#lineage.generation === undefined
    const lineage = isNew ? { ...this.#lineage, ...this.#device?.lineage } : this.#lineage
    const origin = originOf(lineage, opened, this.unsaved || (isNew && !!this.#device?.mayBeUnsaved))
    // Another tab may have set the copy aside.
    if (origin === 'this-row' && !(this.#device && isSetAside(this.#options.copy))) {
      this.#lineage = afterOpening(lineage, opened)
      this.#device?.setLineage(this.#lineage)
      this.#confirm()
      return
    }
    this.#send(wire.CLOSE)
    this.address = undefined
    this.#device?.restoreErased() // After a deletion and an undo, this page may have the last copy.
    this.#options.uncertain({
      update: Y.encodeStateAsUpdate(this.#device?.content ?? this.#doc),
      durable: !!this.#device?.durable,
      unsaved: this.unsaved,
    })
  }

  #closed(code: number, reason: string): void {
    const { socket, backoff } = this.#options
    const isFirstFailure = backoff._failures === 0
    switch (code) {
      case wire.FORBIDDEN:
        backoff._failures = 0
        this.#fail({ status: 'denied', reason }, DENIED_RETRY_MS)
        this.#device?.denied()
        this.#options.denied()
        this.#provider?.permissionDeniedHandler(reason)
        break
      case wire.UNREADABLE:
        backoff._failures = 0
        this.#fail({ status: 'offline', reason, unreadable: true }, DENIED_RETRY_MS)
        break
      case wire.UNAUTHORIZED:
        socket.expireToken(this.#token)
        this.#fail(isFirstFailure ? { status: 'connecting' } : { status: 'denied', reason })
        break
      case wire.RESEND:
        // A standby that wakes may be denied again.
        this.#fail(this.#outage ?? { status: 'connecting' })
        break
      default:
        this.#fail({ status: 'offline', reason, answered: true })
    }
  }

  #status(): DocumentStatus {
    if (this.#outage) return this.#outage.status
    if (!this.#writable) return this.#provider?.synced ? 'read-only' : 'connecting'
    const { state, dirty } = this.#saver
    if (state.kind === 'too-large') return 'too-large'
    if (state.kind === 'sending' && state.unacknowledged === 0) return 'saved'
    return dirty ? 'saving' : 'connecting'
  }

  #warnIfWithheld(): void {
    if (this.#hasWarned || !this.#device?.isWithheld) return
    this.#hasWarned = true
    warnOfWithheld('stored', this.#options.copy)
  }

  #publish(): void {
    const provider = this.#provider
    if (this.#ended || !provider) return
    const { backoff, changed } = this.#options
    const { state, dirty, maxBytes } = this.#saver
    let status = this.#status()
    if (status === 'saved') backoff._failures = 0
    // An editor may have answered the server's update with an edit whose event is still to come.
    const isInTransaction = this.#doc._transactionCleanups.length > 0
    if (!dirty && !this.#outage && !isInTransaction) this.#device?.settled(status === 'saved')
    if (status === 'saved' && !isInTransaction) this.#noteSaved(Y.encodeStateVector(this.#doc))
    if (status === 'saved' && this.unsaved) status = 'saving' // Another tab has made an edit.
    if (status === 'offline' || status === 'denied') this.#warnIfWithheld()
    const refused = isRefusal(this.#outage)
    // A document that this device has never connected may be edited once connecting has failed.
    if (status === 'offline' && !refused && !this.#outage?.answered) this.#writable ??= true
    changed({
      ...absent(status, status === 'too-large' ? `the document may have ${maxBytes} bytes` : this.#outage?.reason),
      editable: !refused && !!this.#writable,
      durable: !!this.#device?.durable,
      loaded: this.#loaded,
      unsaved: this.unsaved,
      outdated: !!this.#outage?.outdated,
      doc: this.#doc,
      provider,
      awareness: provider.awareness ?? undefined,
    })
    setUnsynced(provider, state.kind === 'sending' ? state.unacknowledged : Number(dirty))
  }
}
