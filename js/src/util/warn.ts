import type { TidewireError } from './error.js'

/** Tells a refusal that nothing in the page shows. */
export function warn(what: string, { message, fix }: TidewireError): void {
  console.warn(`tidewire: ${what}: ${message}${fix ? `. ${fix}` : ''}`)
}
