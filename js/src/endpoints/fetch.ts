import { isEventStream, LIVE, markLive, markPlain } from './headers.js'
import { getsTicket, type Registrar } from './registrar.js'

/** Runs a fetch handler by `respond`, and adds a ticket if the request asks for one. */
export async function serveFetch(
  registrar: Registrar,
  request: Request,
  respond: () => Response | Promise<Response>,
): Promise<Response> {
  if (request.method !== 'GET') return respond()
  if (!request.headers.has(LIVE)) return plain(await respond())
  return registrar.recordApart(async (recording) => {
    try {
      const response = await respond()
      if (!getsTicket(response.status) || isEventStream(response.headers)) return response
      // Statements may run until the body is complete.
      const whole = new Response(response.body && (await response.arrayBuffer()), response)
      markLive(whole.headers, await registrar.ticketOfResponse(recording, whole.status))
      return whole
    } finally {
      recording.close()
    }
  })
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
