/** The header with which a page asks for a ticket. */
export const LIVE = 'tidewire-live'
/** A refresh has the `Referer` of its page's first request in this header, or `none`. */
export const REFERER = 'tidewire-referer'
/**
 * With this value in `Tidewire-Live`, the page lets a stream pass. The response then has it in
 * place of a ticket, and the page asks again.
 */
export const STREAM = 'stream'
/** A body that is not complete within this time of its start counts as a stream. */
export const HOLD_MS = 50

/** The headers of a response, of either kind. */
export interface ResponseHeaders {
  get(name: string): string | null
  set(name: string, value: string): void
  delete(name: string): void
  keys(): Iterable<string>
}

/** An event stream does not end, so it cannot wait for a ticket. */
export const isEventStream = (headers: ResponseHeaders): boolean =>
  /^text\/event-stream/i.test(headers.get('content-type') ?? '')

export const isAttachment = (headers: ResponseHeaders): boolean =>
  /^attachment/i.test(headers.get('content-disposition') ?? '')

/** Keeps caches from answering a live request with this response, which has no ticket. */
export function markPlain(headers: ResponseHeaders): void {
  const vary = headers.get('vary')
  if (!vary?.toLowerCase().includes(LIVE)) headers.set('vary', vary ? `${vary}, Tidewire-Live` : 'Tidewire-Live')
}

/** Adds the ticket. A cache would answer a refetch with the old rows, so none may store them. */
export function markLive(headers: ResponseHeaders, ticket: string | null): void {
  if (ticket) headers.set('tidewire-ticket', ticket)
  headers.set('cache-control', 'no-store')
  // A CDN prefers these to Cache-Control.
  for (const name of [...headers.keys()]) {
    if (/cdn-cache-control$|^surrogate-control$/.test(name)) headers.delete(name)
  }
}
