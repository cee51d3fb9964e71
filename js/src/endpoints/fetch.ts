import { HOLD_MS, isEventStream, LIVE, markLive, markPlain, STREAM } from './headers.js'
import { getsTicket, type Registrar } from './registrar.js'

/** Runs a fetch handler by `respond`, and adds a ticket if the request asks for one. */
export async function serveFetch(
  registrar: Registrar,
  request: Request,
  respond: () => Response | Promise<Response>,
): Promise<Response> {
  if (request.method !== 'GET') return respond()
  if (!request.headers.has(LIVE)) {
    return registrar.witness(async (witness) => {
      const response = await respond()
      return witness.hasSeen ? plain(response) : response
    })
  }
  return registrar.recordApart(async (recording) => {
    try {
      const response = await respond()
      if (!getsTicket(response.status) || isEventStream(response.headers)) return response
      // Statements may run until the body is complete.
      const mayStream = request.headers.get(LIVE) === STREAM
      const body = response.body && (mayStream ? await readBriefly(response.body) : await response.arrayBuffer())
      const copy = new Response(body, response)
      const { pathname } = new URL(request.url)
      const isStream = body instanceof ReadableStream
      markLive(copy.headers, isStream ? STREAM : await registrar.ticketOfResponse(recording, copy.status, pathname))
      return copy
    } finally {
      recording.close()
    }
  })
}

/** Returns all of a body if it is complete in time, and otherwise a stream of it. */
async function readBriefly(body: NonNullable<Response['body']>): Promise<Uint8Array<ArrayBuffer> | ReadableStream> {
  const [probe, whole] = body.tee()
  const reader = probe.getReader()
  const endsAt = Date.now() + HOLD_MS
  let isLate = false
  function giveUp(): void {
    isLate = true
    // This ends the pending read. The promise settles only when the other branch has ended too.
    reader.cancel().catch(() => {})
  }
  const timer = setTimeout(giveUp, HOLD_MS)
  try {
    for (let chunks = 0; !(await reader.read()).done; chunks++) {
      // A source that never waits would keep the timer from running.
      if (chunks > 0 && Date.now() > endsAt) giveUp()
    }
  } finally {
    clearTimeout(timer)
  }
  return isLate ? whole : new Uint8Array(await new Response(whole).arrayBuffer())
}

function plain(response: Response): Response {
  if (!getsTicket(response.status)) return response
  try {
    markPlain(response.headers)
    return response
  } catch {
    // The headers of a response from `fetch` are immutable.
    const copy = new Response(response.body, response)
    markPlain(copy.headers)
    return copy
  }
}
