/** Texts that outlive a reload of the page. Without storage, they last as long as the page. */
const PREFIX = 'tidewire.dev.'
const known = new Map<string, string>()

export function recall(name: string): string {
  try {
    return known.get(name) ?? localStorage.getItem(PREFIX + name) ?? ''
  } catch {
    return ''
  }
}

export function remember(name: string, text: string): void {
  known.set(name, text)
  try {
    localStorage.setItem(PREFIX + name, text)
  } catch {
    // The browser forbids storage.
  }
}
