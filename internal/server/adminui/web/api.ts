import { createContext, useCallback, useEffect, useState } from 'react'
import type { Key } from './types.js'

const POLL_MS = 3000
const TIMEOUT_MS = 15_000
export const KEY_ITEM = 'tidewire.console.key'
export const SIGNED_OUT = 'tidewire:signed-out'
export const Role = createContext<Key['role']>('view')

export class ApiError extends Error {
  readonly status: number
  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

/** A template tag that escapes its values for a URL. */
export function url(parts: TemplateStringsArray, ...values: string[]): string {
  return String.raw(parts, ...values.map(encodeURIComponent))
}

/** Returns the actor of a form's field as JSON. The field may have a bare id. */
export function actorOf(field: string): string {
  const text = field.trim()
  return text.startsWith('{') ? text : JSON.stringify({ id: text })
}

export function describe(error: unknown): string {
  return error instanceof ApiError ? error.message : 'The server is unreachable.'
}

export function signOut(): void {
  sessionStorage.removeItem(KEY_ITEM)
  dispatchEvent(new Event(SIGNED_OUT))
}

export async function request(path: string, init: RequestInit = {}): Promise<Response> {
  const headers = { Authorization: `Bearer ${sessionStorage.getItem(KEY_ITEM)}`, ...init.headers }
  const response = await fetch(`../v1/${path}`, { signal: AbortSignal.timeout(TIMEOUT_MS), ...init, headers })
  if (response.ok) return response
  if (response.status === 401 && sessionStorage.getItem(KEY_ITEM)) signOut()
  const problem = await response.json().catch(() => ({}))
  throw new ApiError(response.status, `Request failed: ${problem.detail ?? response.status}.`)
}

export async function call<T>(path: string, init?: RequestInit): Promise<T> {
  return (await request(path, init)).json()
}

export interface Polled<T> {
  data?: T | undefined
  error?: string
}

/** Fetches a path repeatedly while the tab is visible. After an error, the last data stays. */
export function usePoll<T>(path: string): Polled<T> & { set(data: T): void } {
  const [state, setState] = useState<Polled<T>>({})
  useEffect(() => {
    let stopped = false
    let timer: number
    async function poll() {
      try {
        if (document.hidden) return
        const data = await call<T>(path)
        if (!stopped) setState({ data })
      } catch (error) {
        if (!stopped) setState(({ data }) => ({ data, error: describe(error) }))
      } finally {
        if (!stopped) timer = setTimeout(poll, POLL_MS)
      }
    }
    void poll()
    return () => {
      stopped = true
      clearTimeout(timer)
    }
  }, [path])
  return { ...state, set: useCallback((data: T) => setState({ data }), []) }
}
