import { LIVE, REFERER } from './headers.js'
import { REFRESH, SCRIPT } from './pages.js'
import type { Recording, Witness } from './recording.js'
import { type Adapter, Treatment } from './treatment.js'

/**
 * Runs a fetch handler by `respond`, and adds a ticket if the request asks for one or gets a page.
 */
export async function serveFetch(
  adapter: Adapter,
  request: Request,
  respond: () => Response | Promise<Response>,
): Promise<Response> {
  if (request.method !== 'GET') return respond()
  const { pathname } = new URL(request.url)
  if (adapter.pages?.isScript(pathname)) return new Response(SCRIPT.body, { headers: SCRIPT.headers })
  if (adapter.skips(pathname)) return respond()
  const live = request.headers.get(LIVE) ?? undefined
  if (live === REFRESH) restoreReferer(request)
  const visit = { live, mode: request.headers.get('sec-fetch-mode'), path: pathname, mount: '' }

  async function serve(recorder: Recording | Witness): Promise<Response> {
    const treatment = new Treatment(adapter, visit, recorder)
    try {
      return await treat(treatment, await respond(), pathname)
    } finally {
      treatment.close()
    }
  }
  return live !== undefined || adapter.pages ? adapter.registrar.recordApart(serve) : adapter.registrar.witness(serve)
}

function restoreReferer({ headers }: Request): void {
  const referer = headers.get(REFERER)
  try {
    if (referer === 'none') headers.delete('referer')
    else if (referer) headers.set('referer', referer)
  } catch {
    // Some runtimes make the headers immutable, and a copy would lose the framework's own members.
  }
}

async function treat(treatment: Treatment, response: Response, route: string): Promise<Response> {
  const { status, statusText } = response
  const holdMs = treatment.holdMs(status, response.headers)
  if (!holdMs && treatment.ignores(status)) return response
  // The headers of a response from `fetch` are immutable.
  const headers = new Headers(response.headers)
  // Statements may run until the body is complete.
  const body = holdMs && response.body ? await readWithin(response.body, holdMs) : response.body
  if (!holdMs || body instanceof ReadableStream) {
    const passed = treatment.pass(status, headers)
    return new Response(passed === 204 ? null : body, { status: passed, statusText, headers })
  }
  const page = await treatment.complete(status, headers, body ?? new Uint8Array(), { route })
  return new Response(page ?? body, { status, statusText, headers })
}

/** Returns all of a body if it is complete in time, and otherwise a stream of it. */
async function readWithin(
  body: NonNullable<Response['body']>,
  ms: number,
): Promise<Uint8Array<ArrayBuffer> | ReadableStream> {
  const readAll = async (all: ReadableStream) => new Uint8Array(await new Response(all).arrayBuffer())
  if (ms === Infinity) return readAll(body)
  const [probe, whole] = body.tee()
  const reader = probe.getReader()
  const endsAt = Date.now() + ms
  let isLate = false
  function giveUp(): void {
    isLate = true
    // This ends the pending read. The promise settles only when the other branch has ended too.
    reader.cancel().catch(() => {})
  }
  const timer = setTimeout(giveUp, ms)
  try {
    for (let chunks = 0; !(await reader.read()).done; chunks++) {
      // A source that never waits would keep the timer from running.
      if (chunks > 0 && Date.now() > endsAt) giveUp()
    }
  } finally {
    clearTimeout(timer)
  }
  return isLate ? whole : readAll(whole)
}
