/** Reads a list of the admin API. It is undefined while the server is unavailable. */
export async function adminList<Item>(path: string, key: string): Promise<readonly Item[] | undefined> {
  try {
    const response = await fetch(`v1/${path}`, { headers: { Authorization: `Bearer ${key}` } })
    return response.ok ? ((await response.json()) as { items: Item[] }).items : undefined
  } catch {
    return undefined
  }
}

const POLL_MS = 2000

/** Runs a task now, and repeatedly while the tab is visible, until the signal aborts. */
export function poll(task: () => Promise<void>, signal: AbortSignal): void {
  const timer = setInterval(() => document.hidden || void task(), POLL_MS)
  signal.addEventListener('abort', () => clearInterval(timer))
  void task()
}
