import type { TidewireError } from '../error.js'
import { decode, type PartFrame, type Welcome } from '../socket/frames.js'
import { createHeartbeat } from '../socket/heartbeat.js'
import { withPart } from '../socket/parts.js'
import { createQueue } from '../socket/queue.js'
import { createTimer } from '../socket/timer.js'
import { Page, type Port } from './page.js'
import { type Numbered, trim } from './ring.js'
import { Standby } from './standby.js'
import { BEAT, type Frame, READ, type Since, Subscription, type Want } from './subscription.js'

// Messages that wait for the server's rate. Beyond it pages are told to wait.
const QUEUE = 1024
// Messages that their own page is not to get. They are known for as long as it takes.
const MUTED = 1024
const ACK_MS = 100
const ACK_COUNT = 32
const ROSTER_MS = 45_000 // after a pause like this the server may have taken pages out of rosters

/** One connection to the server, for all pages of one user. */
export class Uplink {
  readonly _key: string
  readonly _secret: string
  /** Whether more pages may come. */
  _open = true
  /** The server has asked its clients to move. */
  _draining = false

  readonly #socket: WebSocket
  readonly #frames: number | undefined
  readonly #gone: () => void
  readonly #pages = new Set<Page>()
  readonly #queue = createQueue(QUEUE)
  readonly #heartbeat = createHeartbeat(
    () => this.#beat(),
    () => this.#close(4000, 'server silent'),
  )
  readonly #subs = new Map<string, Subscription>()
  readonly #bySid = new Map<string, Subscription>()
  readonly #standby = new Standby((frame) => this.#send(frame))
  // The page, by its session and the id of the message.
  readonly #muted = new Map<string, string>()
  readonly #renewing: Page[] = []
  #welcome: Welcome | undefined
  /** The latest frame that names the transport, for pages that come later. */
  #transport: string | undefined
  #expiresAt: number | undefined
  #beatAt = Date.now()
  #lastSid = 0

  constructor(key: string, socket: WebSocket, secret: string, frames: number | undefined, gone: () => void) {
    this._key = key
    this._secret = secret
    this.#socket = socket
    this.#frames = frames
    this.#gone = gone
    socket.onopen = () => {
      this.#hello()
      for (const page of this.#pages) page._say({ opened: secret })
    }
    socket.onmessage = ({ data }: MessageEvent<string>) => {
      this.#heartbeat._heard()
      const frame = decode(data)
      if (frame) this.#take(frame as unknown as Frame, data)
    }
    socket.onclose = ({ code, reason }) => this.#end(code, reason)
    socket.onerror = () => this.#welcome || this.#end(1006, '')
  }

  /** Whose cookie opened the connection, if the server uses cookies. */
  get _cookieIdentity(): string | undefined {
    return this.#welcome?.cookies ? (this.#welcome.claims ?? this.#welcome.identity) : undefined
  }

  // Pages.

  _join(port: Port, tab: string): Page {
    const page = new Page(port, this, tab)
    this.#pages.add(page)
    if (this.#transport) page._post(this.#transport)
    if (this.#socket.readyState === 1) page._say({ opened: this._secret })
    return page
  }

  _part(page: Page, code: number): void {
    this.#pages.delete(page)
    for (const sub of [...this.#subs.values()]) this.#drop(sub, page)
    this.#standby._drop(page)
    // Nothing came for long.
    if (code === 4000) this._open = false
    if (!this.#pages.size) this.#close(code >= 4000 ? code : 1000, '')
  }

  #close(code: number, reason: string): void {
    const socket = this.#socket
    this.#end(code, reason)
    socket.close(code, reason)
  }

  /** The connection is over: each page comes back by itself. */
  #end(code: number, reason: string): void {
    this._open = false
    this.#socket.onclose = this.#socket.onmessage = this.#socket.onerror = null
    this.#heartbeat._clear()
    this.#queue._lost()
    this.#gone()
    const pages = [...this.#pages]
    this.#pages.clear()
    for (const page of pages) page._end(code, reason)
  }

  // What pages say.

  _command(page: Page, text: string): void {
    const frame = decode(text) as unknown as Frame | undefined
    switch (frame?.type) {
      case 'hello':
        page._build = frame['build'] as string | undefined
        page._greets = true
        // The first answer is there for all who come later; after that a page wants to know whether
        // the server still answers.
        if (this.#welcome) this.#hello()
        return
      case 'subscribe':
        this.#subscribe(page, frame)
        return
      case 'unsubscribe': {
        const { sid } = frame
        for (const sub of [...this.#subs.values()]) if (sub._wants.get(page)?._sid === sid) this.#drop(sub, page)
        this.#standby._drop(page, sid)
        page._tell({ type: 'unsubscribed', sid })
        return
      }
      case 'spare':
        for (const sub of this.#subs.values()) {
          const want = sub._wants.get(page)
          if (!want || want._sid !== frame['sid']) continue
          want._spare = !!frame['spare']
          this.#mark(sub)
        }
        return
      case 'publish':
        this.#publish(page, frame, text)
        return
      case 'presence':
        this.#present(page, frame)
        return
      case 'state':
        this.#send(tabbed(text, page))
        return
      case 'ack': {
        const sub = this.#subs.get(`c${frame['channel']}`)
        const want = sub?._wants.get(page)
        if (!sub || want?._acked === undefined) return
        want._acked = Math.max(want._acked, frame['offset'] as number)
        this.#acknowledge(sub)
        return
      }
      case 'reach':
      case 'lookup':
        // Pages count their questions each for itself.
        this.#send({ ...frame, id: `${page._tab} ${frame['id']}` })
        return
      case 'auth':
        this.#renewing.push(page)
        this.#send(text)
        return
      default:
        // What this does not know is between the page and the server.
        this.#send(text)
    }
  }

  #publish(page: Page, frame: Frame, text: string): void {
    const { id, channel, echo, ...rest } = frame as unknown as { readonly id?: string; readonly channel: string; readonly echo?: boolean }
    const failed = (error: TidewireError) => page._tell({ ...error, type: 'refused', re: 'publish', id, channel })
    if (id !== undefined && echo === false) {
      // The server would leave out all pages of the connection.
      text = JSON.stringify({ ...rest, id, channel })
      this.#muted.set(`${this.#welcome?.session}.${page._tab} ${id}`, page._tab)
      trim(this.#muted, MUTED)
    }
    this.#queue._put({ _text: tabbed(text, page), _failed: failed })
  }

  #send(frame: Frame | string): void {
    this.#queue._control(frame as string)
  }

  #hello(): void {
    const frame = { type: 'hello', protocol: 1, client: this._secret, shared: true }
    if (this.#welcome) this.#send(frame)
    else this.#socket.send(JSON.stringify(frame))
  }

  // Subscriptions.

  #subscribe(page: Page, frame: Frame): void {
    const { sid, channel, query, input = {}, since, ack, shape, edits, have } = frame as unknown as { readonly sid: string; readonly channel?: string; readonly query?: string; readonly input?: unknown; readonly since?: Since; readonly ack?: boolean; readonly shape?: true; readonly edits?: true; readonly have?: string }
    const key = query === undefined ? `c${channel}` : `q${JSON.stringify([query, input])}`
    let sub = this.#subs.get(key)
    if (this.#standby._answer(page, frame)) return
    if (sub?._initial !== undefined && !sub._wants.has(page)) {
      // Only a subscription of its own gives this page the current state.
      this._open = false
      page._end(4004, 'state')
      return
    }
    if (sub && !edits && 'edits' in sub._what && sub._what.edits) sub = this.#withoutEdits(key, sub, sub._what)
    if (!sub) {
      // The server ends spare subscriptions to make room.
      const needed = [...this.#subs.values()].filter(({ _spare }) => !_spare).length
      if (!frame['spare'] && needed + this.#standby._size >= this.#queue._limits.channels && this.#pages.size > 1) {
        // It does not fit: this page gets another connection, with what it has missed.
        this._open = false
        page._end(4004, 'full')
        return
      }
      // All pages get the items for the first page's offer, so each has to check their order.
      sub = this.#add(key, query === undefined ? { channel: channel as string } : { query, input, shape, parts: true, edits, orderSum: edits, together: edits })
      sub._spare = sub._beganSpare = !!frame['spare']
      // A list may go on from what the page has; a channel says at first where it is.
      this.#ask(sub, BEAT, sub._channel === undefined ? since : undefined, undefined, have)
    }
    const before = sub._wants.get(page)
    const want: Want = before ?? { _sid: sid, _standby: !!frame['standby'], _placed: false, _at: undefined, _asks: [], _lacks: false, _roster: 'no', _data: undefined, _acked: undefined }
    sub._wants.set(page, want)
    want._spare = !!frame['spare']
    this.#mark(sub)
    want._asks.push(since ?? (before ? undefined : {}))
    if (ack && want._acked === undefined) {
      want._acked = 0
      if (!sub._acks) {
        sub._acks = true
        if (sub._live) this.#ask(sub, BEAT)
      }
    }
    if (shape && 'query' in sub._what && !sub._what.shape) {
      sub._what = { ...sub._what, shape }
      this.#ask(sub, BEAT)
    }
    if (frame['presence']) this.#observe(sub, page, want, frame['presence'] as { readonly data?: unknown; readonly observe?: boolean; readonly resync?: boolean })
    if (!sub._live) return
    this.#answer(sub, page, want)
    this.#read(sub)
    this.#roster(sub)
  }

  /** Tells the server whether a subscription is spare, which it is only if it is for all pages. */
  #mark(sub: Subscription): void {
    const spare = [...sub._wants.values()].every(({ _spare }) => _spare)
    if (spare !== sub._spare) this.#send({ type: 'spare', sid: sub._sid, spare })
    sub._spare = spare
  }

  #add(key: string, what: Subscription['_what']): Subscription {
    const sub = new Subscription(`r${++this.#lastSid}`, what, this.#frames)
    this.#subs.set(key, sub)
    this.#bySid.set(sub._sid, sub)
    return sub
  }

  /**
   * Replaces a subscription by one with whole rows, for a page that does not accept edits. Edits
   * that are still on their way reach no page, and all pages continue with the new snapshot.
   */
  #withoutEdits(key: string, old: Subscription, what: Extract<Subscription['_what'], { readonly query: string }>): Subscription {
    this.#forget(old)
    this.#send({ type: 'unsubscribe', sid: old._sid })
    const sub = this.#add(key, { ...what, edits: undefined })
    for (const [page, want] of old._wants) sub._wants.set(page, { ...want, _placed: false, _lacks: false, _asks: [{}] })
    this.#ask(sub, BEAT)
    return sub
  }

  /** Answers what a page has asked, up to what has to be read from the server. */
  #answer(sub: Subscription, page: Page, want: Want): void {
    const { _asks: asks, _sid: sid } = want
    while (asks.length) {
      const [since] = asks
      if (since) {
        want._lacks = !this.#place(sub, page, want, since)
        if (want._lacks) return
      } else page._tell({ type: 'subscribed', sid, channel: sub._channel, qid: sub._qid, shape: sub._shape, fingerprint: sub._fingerprint, origin: sub._origin, stale: sub._stale, ...(want._at !== undefined && { offset: want._at, epoch: sub._ring._epoch }) })
      asks.shift()
    }
  }

  /** Asks the server about a subscription. */
  #ask(sub: Subscription, why: number, since?: Since, resync?: boolean, have?: string): void {
    sub._asked.push(why)
    const presence = sub._observes ? { observe: true, resync } : undefined
    const standby = sub._channel === undefined ? undefined : this.#welcome?.standby
    this.#send({ type: 'subscribe', sid: sub._sid, ...sub._what, since, have, presence, ack: sub._acks || undefined, standby, spare: sub._spare || undefined })
  }

  /**
   * Tells a page where its subscription begins, with what it lacks. Returns false if that is not
   * here.
   */
  #place(sub: Subscription, page: Page, want: Want, since: Since): boolean {
    const { _ring: ring, _channel: channel, _qid: qid } = sub
    const { _head: head, _epoch: epoch } = ring
    const answer = { type: 'subscribed', sid: want._sid, channel, qid, shape: sub._shape, fingerprint: sub._fingerprint, origin: sub._origin, stale: sub._stale, harmless: sub._harmless, data: want._placed ? undefined : sub._initial }
    let frames: readonly Numbered[] | undefined = []
    let recovered: boolean | undefined
    if (channel !== undefined && head === undefined) {
      // Nothing is numbered.
      want._placed = true
      page._tell(answer)
      return true
    }
    if (since.last !== undefined) frames = ring._last(since.last)
    else if (since.offset !== undefined) {
      // A list that does not trust its rows has the epoch ''.
      frames = channel !== undefined || since.epoch ? ring._since(since.epoch || epoch, since.offset) : undefined
      recovered = frames && true
      if (!frames && since.epoch && channel === undefined) frames = ring._all
    } else if (channel === undefined) frames = ring._all
    if (!frames || hasOutgrownHarmless(sub, since)) return false
    want._placed = true
    want._at = head
    const offset = frames[0] ? frames[0]._at - 1 : head
    page._tell(channel !== undefined || recovered ? { ...answer, offset, epoch, recovered } : answer)
    for (const { _text: text } of frames) page._post(settled(text))
    return true
  }

  /**
   * Reads from the server what pages lack: one thing at a time, since each moves the subscription.
   * Pages that have it already do not get it again.
   */
  #read(sub: Subscription): void {
    // A frame that is arriving in parts would begin again.
    if (sub._reading || sub._parts || !sub._live) return
    const lacking = [...sub._wants].filter(([, { _lacks }]) => _lacks)
    const first = (want: Want) => want._asks[0] as Since
    // All that follow the position of the one that is furthest back, or the newest.
    const behind = lacking.filter(([, want]) => first(want).last === undefined)
    const of = behind.length ? behind : lacking
    if (!of.length) return
    let ask: Since = { offset: 0, epoch: '' }
    if (sub._channel !== undefined) {
      ask = behind.length
        ? behind.map(([, want]) => first(want)).reduce((a, b) => ((b.offset as number) < (a.offset as number) ? b : a))
        : { last: Math.max(...lacking.map(([, want]) => first(want).last as number)) }
    }
    sub._reading = new Set(of.map(([page]) => page))
    sub._readFrom = ask
    sub._readTo = Infinity // until the server has said where it begins
    this.#ask(sub, READ, ask)
  }

  /** The server has said from where it sends what pages lack. */
  #begun(sub: Subscription, frame: Frame): void {
    const { offset = 0, epoch = '', recovered } = frame as unknown as { readonly offset?: number; readonly epoch?: string; readonly recovered?: boolean }
    const { _ring: ring, _channel: channel, _reading: reading = new Set<Page>(), _readFrom: from } = sub
    if (channel !== undefined && (ring._epoch !== epoch || ring._head === undefined)) ring._move(epoch, offset)
    const head = ring._head ?? 0
    sub._acked = sub._received = Math.min(sub._acked, offset)
    for (const page of reading) {
      const want = sub._wants.get(page)
      const since = want?._asks[0]
      if (!want || !since) continue
      // Only the page that was furthest back was too far back.
      if (channel !== undefined && recovered === false && since !== from && since.epoch === epoch) continue
      want._asks.shift()
      const data = frame['data'] ?? (want._placed || recovered ? undefined : sub._initial)
      want._lacks = false
      want._placed = true
      if (channel === undefined) {
        // The snapshot follows.
        want._at = undefined
        page._tell({ ...frame, sid: want._sid })
        continue
      }
      want._at = offset
      if (since.last !== undefined) want._at = Math.max(offset, head - since.last)
      else if (recovered) want._at = Math.max(offset, since.offset as number)
      page._tell({ type: 'subscribed', sid: want._sid, channel, offset: want._at, epoch, data, ...(since.last === undefined && { recovered }) })
    }
    this.#roster(sub) // it may have come before
    sub._readTo = head
    if (channel !== undefined && offset >= head) this.#readAll(sub)
  }

  /** What pages lacked has come. */
  #readAll(sub: Subscription): void {
    sub._reading = undefined
    for (const [page, want] of [...sub._wants]) this.#answer(sub, page, want)
    this.#read(sub)
  }

  #drop(sub: Subscription, page: Page): void {
    const want = sub._wants.get(page)
    if (!want) return
    sub._wants.delete(page)
    sub._reading?.delete(page)
    if (want._data !== undefined) {
      want._data = undefined
      this.#announce(sub, page, want)
    }
    if (sub._wants.size) {
      this.#mark(sub)
      this.#acknowledge(sub)
      return
    }
    this.#forget(sub)
    this.#send({ type: 'unsubscribe', sid: sub._sid })
  }

  #forget(sub: Subscription): void {
    this.#bySid.delete(sub._sid)
    for (const [key, other] of this.#subs) if (other === sub) this.#subs.delete(key)
  }

  // Rosters.

  #observe(sub: Subscription, page: Page, want: Want, { data, observe, resync }: { readonly data?: unknown; readonly observe?: boolean; readonly resync?: boolean }): void {
    if (want._roster === 'no' || resync) want._roster = 'due'
    // What has come may be too long ago. Pages that come together wait for one answer.
    if (want._roster === 'due' && !sub._roster._all && (resync || !sub._awaits)) {
      sub._observes = sub._awaits = true
      this.#ask(sub, BEAT, undefined, true)
    }
    const said = observe ? undefined : (JSON.stringify(data) ?? '')
    // Data that are said again are a beat: the connection has its own.
    if (said === want._data || (said !== undefined && want._data !== undefined)) return
    want._data = said
    this.#announce(sub, page, want)
  }

  #announce(sub: Subscription, page: Page, { _data: data }: Want): void {
    this.#send({ type: 'presence', channel: sub._channel, tab: page._tab, gone: data === undefined || undefined, data: data ? (JSON.parse(data) as unknown) : undefined })
  }

  /** The page says something else about itself. */
  #present(page: Page, { channel, data }: Frame): void {
    const sub = this.#subs.get(`c${channel}`)
    const want = sub?._wants.get(page)
    if (!sub || !want) return
    want._data = JSON.stringify(data)
    // What was said last counts: it is also repeated last.
    sub._wants.delete(page)
    sub._wants.set(page, want)
    this.#announce(sub, page, want)
  }

  /** Gives the roster to the pages that wait for it. */
  #roster(sub: Subscription): void {
    const frames = sub._roster._all
    if (!frames) return
    for (const [page, want] of sub._wants) {
      if (want._roster !== 'due' || !want._placed) continue
      want._roster = 'sent'
      for (const { _text: text } of frames) page._post(text)
      for (const { _text: text } of sub._states.values()) page._post(text)
    }
  }

  // Acknowledgements: the server hears of the page that is furthest behind.

  readonly #ackTimer = createTimer()
  readonly #acking = new Set<Subscription>()

  #acknowledge(sub: Subscription, now = false): void {
    const acked = [...sub._wants.values()].flatMap(({ _acked }) => (_acked === undefined ? [] : [_acked]))
    const offset = Math.min(sub._received, ...acked)
    if (!acked.length || offset <= sub._acked) return
    if (now || offset - sub._acked >= ACK_COUNT) {
      sub._acked = offset
      this.#send({ type: 'ack', channel: sub._channel, offset })
      return
    }
    this.#acking.add(sub)
    if (!this.#ackTimer._on)
      this.#ackTimer._set(ACK_MS, () => {
        for (const one of this.#acking) this.#acknowledge(one, true)
        this.#acking.clear()
      })
  }

  // What the server says.

  #take(frame: Frame, text: string): void {
    if (this.#standby._take(frame)) return
    switch (frame.type) {
      case 'welcome':
        this.#welcomed(frame as unknown as Welcome)
        return
      case 'authenticated':
        // One page has changed its tenant. Each reconnects with its own token.
        if (this.#pages.size > 1 && frame['identity'] !== this.#welcome?.identity) return this.#close(4004, 'identity changed')
        if (frame['identity'] !== this.#welcome?.identity || frame['claims'] !== this.#welcome?.claims) this._open = false
        this.#renewing.length = 0
        this.#grant(frame['expiresInMs'] as number | undefined)
        break
      case 'subscribed':
        this.#subscribed(frame)
        return
      case 'message':
      case 'published':
        this.#message(frame, text)
        return
      case 'snapshot':
      case 'patch':
        this.#rows(frame, text)
        return
      case 'part':
        this.#part(frame as unknown as PartFrame)
        return
      case 'status':
        // Pages that join later learn it from their answer.
        for (const sub of this.#subs.values()) if (sub._qid === frame['qid']) sub._stale = frame['stale'] as boolean
        break
      case 'presence':
      case 'state':
        this.#presence(frame, text)
        return
      case 'refused':
        if (this.#refused(frame, text)) return
        break
      case 'reached':
      case 'found':
        this.#reached(frame)
        return
      case 'unsubscribed': {
        const sub = this.#bySid.get(frame['sid'] as string)
        if (sub && frame['code']) this.#ended(sub, frame)
        return
      }
      case 'skipped': {
        const sub = this.#subs.get(`c${frame['channel']}`)
        for (const [page, { _placed }] of sub?._wants ?? []) if (_placed) page._post(text)
        if (sub?._reading) this.#readAll(sub)
        return
      }
      case 'reconnect':
        this._draining = true
        this._open = false
        break
      case 'transport':
        this.#transport = text
        break
      case 'update-available':
        return // each page has its own build
    }
    // For everybody, also what this does not know.
    for (const page of this.#pages) page._post(text)
  }

  #welcomed(frame: Welcome): void {
    const first = !this.#welcome
    // Only the first welcome has `data` and `conflicts`.
    const { data, conflicts } = this.#welcome ?? {}
    frame = { data, ...(conflicts && { conflicts }), ...frame }
    this.#welcome = frame
    this.#grant(frame.expiresInMs)
    if (first) {
      this.#heartbeat._begin(frame.heartbeatMs ?? 15_000)
      this.#queue._open(this.#socket, frame.limits)
    }
    for (const page of this.#pages) {
      if (!page._greets) continue
      page._greets = false
      page._tell({ ...frame, session: `${frame.session}.${page._tab}`, expiresInMs: this.#expiresAt && Math.max(1, this.#expiresAt - Date.now()) })
      if (page._build !== undefined && frame.build !== undefined && frame.build !== page._build) page._tell({ type: 'update-available', build: frame.build })
    }
  }

  #grant(expiresInMs: number | undefined): void {
    this.#expiresAt = expiresInMs && Date.now() + expiresInMs
  }

  /** A hidden page beats late; a worker does not. */
  #beat(): void {
    const late = Date.now() - this.#beatAt > ROSTER_MS
    this.#beatAt = Date.now()
    this.#hello()
    for (const sub of this.#subs.values()) {
      if (!sub._observes) continue
      this.#ask(sub, BEAT)
      if (late) for (const [page, want] of sub._wants) if (want._data !== undefined) this.#announce(sub, page, want)
    }
  }

  #subscribed(frame: Frame): void {
    const sub = this.#bySid.get(frame['sid'] as string)
    if (!sub) return
    const { offset, epoch = '', recovered, qid } = frame as unknown as { readonly offset?: number; readonly epoch?: string; readonly recovered?: boolean; readonly qid?: string }
    const why = sub._asked.shift()
    const first = !sub._live
    sub._live = true
    const moved = qid !== undefined && qid !== sub._qid
    const shaped = !sub._shape && frame['shape']
    sub._qid = qid
    sub._harmless = frame['harmless'] as Subscription['_harmless']
    sub._stale = frame['stale'] as boolean | undefined
    if ('data' in frame) sub._initial = frame['data']
    sub._shape = frame['shape'] ?? sub._shape
    sub._fingerprint = frame['fingerprint'] ?? sub._fingerprint
    sub._origin = frame['origin'] ?? sub._origin
    if (why === READ) {
      this.#begun(sub, frame)
      return
    }
    if (first) {
      if (sub._channel !== undefined) {
        sub._ring._move(epoch, offset)
        sub._received = sub._acked = offset ?? 0
      } else if (recovered) sub._ring._move(epoch, offset)
      if (sub._channel !== undefined || recovered) for (const [page, want] of sub._wants) this.#answer(sub, page, want)
      else {
        // The snapshot follows.
        for (const { _asks } of sub._wants.values()) _asks.shift()
        this.#tellAll(sub, frame)
      }
      this.#read(sub)
      this.#roster(sub)
    } else if (moved || recovered === false) {
      // Other rights, and other rows; or the server gave up by itself.
      if (sub._channel !== undefined) sub._ring._move(epoch, offset)
      this.#tellAll(sub, frame, sub._channel === undefined ? undefined : offset)
      if (sub._reading) this.#readAll(sub)
    } else if (shaped) {
      // A page has asked that joined others which had not.
      for (const [page, want] of sub._wants) if (want._placed && want._at !== undefined) page._tell({ ...frame, sid: want._sid, offset: want._at, epoch: sub._ring._epoch, recovered: true })
    }
  }

  #message(frame: Frame, text: string): void {
    const { id, channel, offset, from } = frame as unknown as { readonly id: string; readonly channel?: string; readonly offset?: number; readonly from?: { readonly session: string } }
    if (this.#answered(frame)) return
    const sub = this.#subs.get(`c${channel}`)
    if (!sub) return
    if (offset !== undefined) {
      sub._ring._push(offset, text)
      sub._received = offset
    }
    const muted = this.#muted.get(`${from?.session} ${id}`)
    for (const [page, want] of sub._wants) {
      if (!want._placed || (offset !== undefined && want._at !== undefined && offset <= want._at)) continue
      if (offset !== undefined) want._at = offset
      if (page._tab !== muted) page._post(text)
      else if (offset !== undefined) page._tell({ type: 'published', id, channel, offset })
    }
    this.#acknowledge(sub)
    if (sub._reading && offset !== undefined && offset >= sub._readTo) this.#readAll(sub)
  }

  #rows(frame: Frame, text: string): void {
    const { type, qid, version, epoch } = frame as unknown as { readonly type: string; readonly qid: string; readonly version: number; readonly epoch: string }
    for (const sub of this.#subs.values()) {
      if (sub._qid !== qid) continue
      const snapshot = type === 'snapshot'
      // Pages that asked during a frame in parts have waited for its end.
      const awaited = sub._parts && !sub._reading
      sub._parts = undefined
      // Items refer to rows that only some pages have, so no later page can begin with them.
      if (frame['items']) sub._ring._move(epoch, version)
      else if (snapshot) sub._ring._snapshot(epoch, version, text)
      else sub._ring._push(version, text)
      for (const [page, want] of sub._wants) {
        if (!want._placed || (!snapshot && want._at !== undefined && version <= want._at)) continue
        want._at = version
        page._post(text)
      }
      if (awaited || (snapshot && sub._reading)) this.#readAll(sub)
    }
  }

  #part(part: PartFrame): void {
    for (const sub of this.#subs.values()) {
      if (sub._qid !== part.qid) continue
      const text = withPart(sub._parts, part)
      sub._parts = text
      const whole = part.last && decode(text)
      if (whole) this.#rows(whole as unknown as Frame, text as string)
    }
  }

  #presence(frame: Frame, text: string): void {
    const sub = this.#subs.get(`c${frame['channel']}`)
    if (!sub) return
    if (frame.type === 'state') {
      const { member, session } = frame as unknown as { readonly member: string; readonly session: string }
      sub._keep(session, member, text)
    } else {
      sub._trim(frame)
      const version = frame['version'] as number
      if (frame['snapshot']) {
        sub._awaits = false
        sub._roster._snapshot('', version, text)
      } else sub._roster._push(version, text)
    }
    for (const [page, { _roster }] of sub._wants) if (_roster === 'sent') page._post(text)
    if (frame['snapshot']) this.#roster(sub)
  }

  /** Gives an answer to the page that has asked. */
  #reached(frame: Frame): void {
    const [tab, id] = (frame['id'] as string).split(' ')
    for (const page of this.#pages) if (page._tab === tab) page._tell({ ...frame, id })
  }

  /** Gives an answer to the page that it names, if it names one. */
  #answered({ tab, ...frame }: Frame): boolean {
    for (const page of this.#pages) if (page._tab === tab) page._tell(frame)
    return tab !== undefined
  }

  /** Tells those whom a refusal is for, unless that is everybody. */
  #refused(frame: Frame, text: string): boolean {
    const { re, sid, channel, code } = frame as unknown as { readonly re?: string; readonly sid?: string; readonly channel?: string; readonly code: string }
    if (re === 'auth') {
      this.#renewing.shift()?._post(text)
      return true
    }
    if (re === 'reach' || re === 'lookup') {
      this.#reached(frame)
      return true
    }
    // Before the welcome it is for everybody: the connection ends with it.
    if (re === 'hello') return !!this.#welcome
    const sub = sid === undefined ? this.#subs.get(`c${channel}`) : this.#bySid.get(sid)
    if (sub && code === 'PRESENCE_NOT_JOINED') {
      // The server had taken them out for their silence.
      for (const [page, want] of sub._wants) if (want._data !== undefined) this.#announce(sub, page, want)
      return true
    }
    if (this.#answered(frame) || !sub) return re !== undefined
    if (re === 'subscribe') {
      const why = sub._asked.shift()
      sub._awaits = false
      if (!sub._live) this.#ended(sub, sub._beganSpare ? { ...frame, spare: true } : frame)
      else if (why === READ) {
        // The pages ask again.
        sub._reading = undefined
      } else for (const [one, { _sid, _roster }] of sub._wants) if (_roster === 'due') one._tell({ ...frame, sid: _sid })
    }
    return true
  }

  /** The server refused a subscription or ended it, for all pages that have it. */
  #ended(sub: Subscription, frame: Frame): void {
    this.#forget(sub)
    this.#tellAll(sub, frame)
    if (!frame['standby']) return
    const waiting = [...sub._wants].filter(([, want]) => want._standby)
    this.#standby._keep(frame, new Map(waiting.map(([page, want]) => [page, want._sid])))
  }

  /** Tells all pages what the server says of a subscription, and that it is at a position. */
  #tellAll(sub: Subscription, frame: Frame, at?: number): void {
    for (const [page, want] of sub._wants) {
      want._placed = true
      want._at = at
      page._tell({ ...frame, sid: want._sid })
    }
  }
}

/**
 * Whether a page returns within the versions that were harmless for an earlier page, and more have
 * followed. Only the server can say whether those are harmless too, so that moves show whole.
 */
function hasOutgrownHarmless({ _harmless: harmless, _ring: ring }: Subscription, { epoch, offset = -1 }: Since): boolean {
  if (!epoch || harmless?.epoch !== epoch) return false
  return harmless.from <= offset && offset <= harmless.to && harmless.to < (ring._head ?? 0)
}

/** Adds to a frame of which page it is. */
function tabbed(text: string, { _tab }: Page): string {
  return `${text.slice(0, -1)},"tab":"${_tab}"}`
}

/**
 * A frame that is sent again. What was said of its commit has been said: a page would wait for it.
 */
function settled(text: string): string {
  if (!text.includes('"commit":')) return text
  const { commit: _, ...frame } = JSON.parse(text) as Record<string, unknown>
  return JSON.stringify(frame)
}
