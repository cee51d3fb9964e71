import type { Context, Subscriber } from '../subscription/context.js'
import type { Hub } from './hub.js'
import type { AnyRow, InitialRows } from '../definitions/definitions.js'
import { TidewireError } from '../util/error.js'
import { createHold, type Standing } from '../subscription/lifecycle.js'
import { createStore, disposer } from '../util/observable.js'
import { createRepair } from '../subscription/repair.js'
import { decode, type PartFrame, type RowsFrame, type ServerFrame } from '../protocol/frames.js'
import { withPart } from '../protocol/parts.js'
import type { Entry } from '../connection/queue.js'
import { createTimer } from '../util/timer.js'
import type { Writable } from '../util/writable.js'
import { canonical } from '../util/checksum.js'
import { CORRECTED, digest, fromItems, fromSnapshot, type List, patched, shortSums, WITHDRAWN } from './list.js'
import type { QueryPlugin, SharedQuery } from './shared-query.js'
import type { QueryState } from './state.js'

const NONE: QueryState<AnyRow>['rows'] = []
/** Without an answer for this long, the network may be dropping packets. */
const OVERDUE_MS = 1000

/** The one implementation of a live query. The hub hands it frames while it is in use. */
export function createSharedQuery(context: QueryContext, hub: Hub, name: string, input: unknown, invalid?: TidewireError): SharedQuery {
  const { connection } = context
  const { queue } = connection
  // Always the same: so the server handles an unsubscribe and what follows it in order.
  const sid = context.nextId()
  const store = createStore<QueryState<AnyRow>>({ status: 'idle', rows: NONE }, hub.notify)
  let listening = 0
  let list: List | undefined
  let followed = false
  let waiting = true // patches are ignored until an answer or a snapshot
  let stale = false // the server cannot follow the database, and rereads the rows instead
  let afresh: boolean | undefined // the next subscribe asks for a snapshot
  let leaving = 0 // as many answers to an unsubscribe are on their way; what comes before them is old
  let distrusted = false // the snapshot already had another sum: asking again would not help
  let parts: string | undefined // the beginning of a frame that arrives in parts
  let offered: List | undefined // the rows of another window, to which the next snapshot may refer
  let spare = false // the server was last told that it may end the subscription
  let askedAsSpare = false // so was the last subscribe, which the server then refuses more readily
  let opening: Entry | undefined // the subscribe that has begun this subscription
  let denial: TidewireError | undefined // of a policy, while the server keeps the subscription

  const patience = createTimer()
  const repair = createRepair(connection.newBackoff(), ask)

  /** The same for all windows of a paginated list. */
  const listName = () => canonical([name, { ...(input as object), limit: 0, from: 0, reverse: 0 }])

  const hold = createHold(
    connection,
    {
      name,
      _wanted: (): number => +(listening > 0 || self._kept),
      _ask(level) {
        if (level) return ask(true)
        // A dragged slider opens queries faster than the server takes them.
        const wasSent = !opening || !queue._withdraw(opening)
        if (wasSent) {
          queue._control({ type: 'unsubscribe', sid })
          leaving++
        }
        cut()
      },
      _use: use,
      _show: show,
      _busy: store._busy,
    },
    invalid,
  )

  /** Its frames come until the server has answered that it ends. */
  function use(used: boolean): void {
    if (used || leaving > 0) hub.attachQuery(self)
    else hub.detachQuery(self)
  }

  function show(): void {
    const { _overlay: overlay } = self
    if (!waiting || !listening) {
      patience._clear()
      self._overdue = false
    }
    const standing: Standing = denial && !waiting ? { status: 'refused', error: denial } : hold._standing(!waiting && !stale && !overlay?._inDoubt, followed)
    const answer = self._lacksRows ? overlay?._provisional : undefined
    const status = answer?.rows.length && standing.status === 'loading' ? 'stale' : standing.status
    const error = status === 'loading' && self._lacksRows && connection.outage
    const outage = error && { error }
    if (answer && status !== 'refused') store._set({ status, ...outage, ...answer, provisional: true })
    else store._set({ ...standing, ...outage, rows: list ? (overlay?._shown ?? list._rows) : NONE })
  }

  /**
   * Subscribes, or asks for what is missing. Only the first request offers rows. A later one leaves
   * that offer as it is, because its answer may be on the way.
   */
  function ask(first?: boolean): void {
    repair._cancel()
    waiting = true
    const resolved = context.plugin ? context.plugin.resolveInput(input) : input
    self._blocked = resolved === undefined
    if (self._blocked) return show()
    const own = list?._epoch === CORRECTED ? list : undefined
    const offer = first ? (afresh ? own : hub.windowOf(name, listName)) : undefined
    if (first) offered = offer
    spare = askedAsSpare = self._kept
    const request = queue._control(
      {
        type: 'subscribe',
        sid,
        query: name,
        input: resolved,
        // It names the entity, which conflict detection needs also without `tidewire/local`.
        shape: true,
        parts: true,
        edits: true,
        orderSum: true,
        spare: spare || undefined,
        together: true,
        // A row takes 8 bytes, and the list at most half of a frame.
        have: offer && shortSums(offer, queue._limits.frameBytes >> 4),
        since: afresh ? { offset: 0, epoch: '' } : list && { offset: list._version, epoch: list._epoch, sum: digest(list) },
      },
      hold._refused,
    )
    if (first) opening = request
    show()
  }

  /** Asks for what is missing. If the last such request has not helped, it asks for a snapshot. */
  function askAgain(): void {
    waiting = true
    afresh ||= repair._tried
    repair._request()
  }

  function overdue(): void {
    if (!self._expectsAnswer() || self._overlay?._deferred) return
    // On a slow link, the reply to a probe would wait behind a snapshot that is on its way.
    if (!hub.isReceiving()) connection.probe()
    hub.batch(() => {
      self._overdue = true
    })
  }

  /** Frames are not for this subscription any more. */
  function cut(): void {
    repair._reset()
    self._qid = parts = offered = undefined
    context.plugin?.onReset(self, 'unsubscribed')
    waiting = true
  }

  function takePart(frame: PartFrame): void {
    parts = withPart(parts, frame)
    if (!frame.last) return
    const whole = decode(parts)
    parts = undefined
    if (whole) hub.onFrame(whole)
  }

  function take(frame: RowsFrame): void {
    if (context.plugin?.deferFrame(self, frame)) return
    const { type, version, sum } = frame
    if (type === 'snapshot') {
      const next = 'items' in frame ? fromItems(frame, offered ?? list) : fromSnapshot(frame, list ?? offered)
      parts = offered = undefined
      if (!next) {
        // The items were for the rows of another tab, or short checksums have collided.
        afresh = true
        askAgain()
        show()
        return
      }
      repair._cancel()
      list = next
      denial = frame.denied ? new TidewireError('TOPIC_FORBIDDEN', { cause: 'the database denies this query' }) : undefined
      waiting = afresh = false
      followed = true
      distrusted = digest(list) !== sum
      if (distrusted) self.drifts++
    } else {
      if (waiting || !list || version <= list._version) return
      const next = version === list._version + 1 ? patched(list, frame) : undefined
      if (next && (distrusted || digest(next) === sum)) {
        list = next
        denial = undefined
        repair._reset()
      } else {
        if (version === list._version + 1) {
          afresh = true
          self.drifts++
        }
        askAgain()
      }
    }
    show()
  }

  const subscriber: Subscriber = {
    onConnect: hold._settle,
    onReauthorize: hold._again,

    // An answer may have been lost. Asking again would restart one that is arriving in parts.
    onHeartbeat(): void {
      if (!waiting || parts || self._overlay?._deferred || !hold._level || store.getSnapshot().status === 'refused') return
      leaving = 0
      ask()
    },

    onDisconnect(): void {
      leaving = 0
      cut()
      hold._lost()
    },

    onFrame(frame: ServerFrame): void {
      if ('sum' in frame) {
        if (frame.qid === self._qid) take(frame)
      } else if (frame.type === 'part') {
        if (frame.qid === self._qid) takePart(frame)
      } else if (frame.type === 'status') {
        if (frame.qid !== self._qid) return
        stale = frame.stale
        show()
      } else if ('sid' in frame && frame.type !== 'granted' && frame.sid === sid) {
        const no = 're' in frame ? frame.re : 'code' in frame && 'subscribe'
        if (leaving) {
          // What comes before the answer to the last unsubscribe is of a subscription that is over.
          if (frame.type === 'subscribed' || no === 'subscribe') return
          leaving--
          use(listening + hold._level > 0)
        } else if (frame.type === 'subscribed') {
          self._qid = frame.qid
          context.plugin?.onReset(self, 'resubscribed')
          self._shape = frame.shape
          self._origin = frame.origin
          self._served = frame.fingerprint
          askedAsSpare = false
          stale = !!frame.stale
          waiting = !list || !frame.recovered // then a snapshot follows
          followed ||= !waiting
          parts = undefined
          if (!waiting) offered = undefined
          // Another node may count otherwise.
          if (list && !waiting && !afresh && frame.epoch !== list._epoch) list = { ...list, _version: frame.offset as number, _epoch: frame.epoch as string }
          // Somebody wants the rows of now since this was asked for.
          if (afresh && !waiting) askAgain()
          show()
        } else if (no === 'subscribe') {
          cut()
          // The server empties only the rows that it knows of.
          if (frame.code === 'TOPIC_FORBIDDEN') {
            list = fromSnapshot({ version: 0, epoch: WITHDRAWN, key: [], rows: [], sum: '' }, undefined)
            context.plugin?.onReset(self, 'forbidden')
            afresh = true
          }
          if (self._kept || askedAsSpare || 'spare' in frame) {
            // A kept query just ends. One that was opened meanwhile subscribes again.
            self._kept = false
            hold._lost()
          } else hold._refused(new TidewireError(frame.code as string, frame))
        }
      }
    },
  }

  const self: Writable<SharedQuery> = {
    name,
    _subscriber: subscriber,
    _input: input,
    _sid: sid,
    drifts: 0,
    _qid: undefined,
    _shape: undefined,
    _origin: undefined,
    _window: undefined,
    _declared: undefined,
    _template: undefined,
    _fingerprint: undefined,
    _served: undefined,
    _kept: false,
    _overdue: false,
    _blocked: false,
    get _overlay() {
      return context.plugin?.overlayOf(self)
    },
    get _lacksRows(): boolean {
      return !list || (list._epoch === CORRECTED && !list._rows.length)
    },
    _define({ shape, fingerprint, template }) {
      self._declared ??= shape
      self._fingerprint ??= fingerprint
      if (template !== undefined) self._template = template
    },
    _keep(kept: boolean): void {
      self._kept = kept
      if (hold._level && kept !== spare && (kept || listening)) {
        spare = kept
        queue._control({ type: 'spare', sid, spare })
      }
      hold._changed()
    },
    get _listening(): boolean {
      return listening > 0
    },
    get _status(): Standing['status'] {
      return store.getSnapshot().status
    },
    _expectsAnswer: (): boolean => waiting && listening > 0 && !self._blocked && store.getSnapshot().status !== 'refused',
    _refuse: hold._refused,
    _unblock(): void {
      if (!self._blocked) return
      hold._level = 0
      hold._settle()
    },
    _show: show,
    _windowOf: (query: string, other: () => string): List | undefined =>
      query === name && self._shape?.page && listening && !waiting && other() === listName() ? list : undefined,
    _unused: () => waiting && !listening,
    get _list(): List | undefined {
      return list
    },
    get _waiting(): boolean {
      return waiting
    },
    _arrived: ({ status }: QueryState<AnyRow>): boolean => status === 'live' || (status === 'stale' && !waiting && !self._overlay?._inDoubt),
    _whenWhole: (done: () => void): void => (context.plugin ? context.plugin.whenComplete(self, done) : done()),
    getSnapshot(): QueryState<AnyRow> {
      context.plugin?.beforeRead()
      self._overlay?._catchUp?.()
      return store.getSnapshot()
    },

    subscribe(run: (state: QueryState<AnyRow>) => void, now?: boolean): () => void {
      self.getSnapshot()
      if (waiting && !listening) patience._set(OVERDUE_MS, overdue)
      listening++
      self._kept = false
      // What has changed since comes after the answer that says so.
      afresh ||= now && waiting
      // Before run is called: it is told that the rows are on their way.
      if (!hold._level) hold._settle()
      hold._changed()
      if (listening === 1) context.plugin?.onListenersChanged(self)
      const off = store.subscribe(run)
      return disposer(() => {
        off()
        listening--
        if (!listening) context.plugin?.onListenersChanged(self)
        hold._changed()
      })
    },

    _begin(rows, { shape, origin } = {}) {
      if (list) return
      self._shape ??= shape
      self._origin ??= origin
      self._window = rows.window
      followed = !!shape
      self._replace(rows)
    },

    _replace(rows: InitialRows): void {
      list = fromSnapshot(rows, list)
      if (rows.epoch === CORRECTED) {
        afresh = true
        // A row that was taken out may still exist, so this must not read as "not found".
        followed &&= rows.rows.length > 0
      }
      show()
    },

    _forget(): void {
      list = parts = offered = undefined
      context.plugin?.onReset(self, 'forgotten')
      followed = afresh = false
      show()
    },
  }
  if (invalid) show()
  return self
}

interface QueryContext extends Context {
  readonly plugin?: QueryPlugin | undefined
}
