// Reads the tag with a page's ticket, which an adapter appends to the response.

const TAG = 'meta[name=tidewire]'
const LOOPBACK = /^(localhost|127(\.\d+){3}|\[::1]|0\.0\.0\.0)$/
/** These domains are reserved for a developer's own machine. */
const DEVELOPMENT = /\.(localhost|test)$/

/** Removes the tag from a body, where it would look like content, and returns it. */
export function takeTag(body: Element | null): Element | undefined {
  const tag = [...(body?.querySelectorAll(TAG) ?? [])].pop()
  tag?.remove()
  return tag
}

/** Moves a body's tag into the head, which Turbo keeps with its snapshot, and returns that tag. */
export function tagOf(body: Element | null): HTMLMetaElement | null {
  const tag = takeTag(body)
  if (tag) {
    document.head.querySelector(TAG)?.remove()
    document.head.append(tag)
  }
  return document.head.querySelector(TAG)
}

/**
 * Reports whether an address of Tidewire would lead to the visitor's own machine, as it does if a
 * deployment lacks TIDEWIRE_PUBLIC_URL.
 */
export function isVisitorsOwn(url: string): boolean {
  const { hostname } = location
  const isLocal = LOOPBACK.test(hostname) || DEVELOPMENT.test(hostname)
  return !isLocal && LOOPBACK.test(/^\w+:\/\/([^/?]*?)(:\d+)?([/?]|$)/.exec(url)?.[1] ?? '')
}
