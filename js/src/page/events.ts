/** Listens to events, whose types are separated by spaces, before any listener of the page does. */
export function on<E extends Event = CustomEvent>(types: string, listener: (event: E) => void): void {
  for (const type of types.split(' ')) addEventListener(type, listener as EventListener, true)
}

/** Keeps an event from the page's listeners, and from its default action. */
export function cancel(event: Event): void {
  event.preventDefault()
  event.stopImmediatePropagation()
}
