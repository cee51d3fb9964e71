// Knows when the page itself writes: by a submission, or by any library's request to its own origin
// that is no GET. It only observes them.
//
// A refresh during a write could consume the next page's message. It could also overtake the
// write's response, and the user's new row would then show twice.
import { noteWrite } from '../merge/edits.js'
import { on } from './events.js'

/** A write delays the page for at most this long. */
const LIMIT_MS = 5000
/** A script shows the response within this time. */
const SHOW_MS = 100

interface Write {
  endsAt: number
}

/** The writes that are under way, and the last ones that have ended. */
let writes: Write[] = []
let onEnd = () => {}

/** Returns when the page's last write has ended, or will at the latest. */
export const writesEndAt = (): number => Math.max(...writes.map(({ endsAt }) => endsAt))

/** Notes a write. Returns the function that notes its end. */
export function beginWrite(): () => void {
  const write = { endsAt: performance.now() + LIMIT_MS }
  writes = [write, ...writes.filter(({ endsAt }) => endsAt > performance.now())]
  noteWrite()
  return () => {
    write.endsAt = performance.now() + SHOW_MS
    if (!writes.includes(write)) writes.push(write)
    onEnd()
  }
}

/** Begins to watch. The listener is called when a write has ended. */
export function watchWrites(listener: () => void): void {
  onEnd = listener
  on('submit', (event) => {
    const end = beginWrite()
    // A script that takes over the submission makes a request of its own.
    setTimeout(() => event.defaultPrevented && end())
  })

  const { fetch } = window
  window.fetch = (...all) => {
    const [input, init] = all
    const { url = input, method } = Object(input) as Partial<Request>
    return isWrite(init?.method ?? method, url) ? fetch(...all).finally(beginWrite()) : fetch(...all)
  }

  const { open } = XMLHttpRequest.prototype
  XMLHttpRequest.prototype.open = function (this: XMLHttpRequest, ...all: [method: string, url: string | URL]) {
    const begin = () => this.addEventListener('loadend', beginWrite(), { once: true })
    if (isWrite(...all)) this.addEventListener('loadstart', begin, { once: true })
    Reflect.apply(open, this, all)
  }
}

function isWrite(method: string | undefined, url: unknown): boolean {
  if (/^(get|head)$/i.test(method ?? 'get')) return false
  // Unlike `URL`, a link throws no error for an address that is not valid.
  const link = document.createElement('a')
  link.href = String(url)
  return link.origin === location.origin
}
