import { useSyncExternalStore } from 'react'

function format(time: Date): string {
  const isToday = time.toDateString() === new Date().toDateString()
  return time.toLocaleString([], { dateStyle: isToday ? undefined : 'medium', timeStyle: 'short' })
}

const subscribe = () => () => {}

/** Shows a time in the user's zone. The server does not know that zone, and renders no text. */
export function Time({ at }: { at: Date }) {
  const text = useSyncExternalStore(
    subscribe,
    () => format(at),
    () => '',
  )
  return <time dateTime={at.toISOString()}>{text}</time>
}
