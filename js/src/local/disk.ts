import { deviceStorage } from '../util/platform.js'
import { createTimer } from '../util/timer.js'
import type { OutboxStorage } from './write.js'

/** Texts by key, within one step. */
export interface Shelf<Key> {
  /** All of them, in the order of their keys. One that cannot be read has no text. */
  _all(): Promise<[Key, string | undefined][]>
  _get(key: Key): Promise<string | null | undefined>
  /** Without a text the key is deleted. */
  _set(key: Key, text?: string): void
  _clear(): void
}

interface Shelves {
  /** Writes by number. Its layout never changes: old and new pages read each other's. */
  readonly outbox: number
  /** Lists by name: a cache, which may be thrown away. */
  readonly lists: string
}

/** What an origin keeps for one server and user. */
export interface Disk {
  /**
   * Runs a step on a shelf: with IndexedDB all of it is done, or nothing. It may run twice. Rejects
   * when nothing can be kept.
   */
  _run<Name extends keyof Shelves, T>(name: Name, step: (shelf: Shelf<Shelves[Name]>) => Promise<T>): Promise<T>
  _close(): void
}

export interface DiskOptions {
  readonly user: string
  readonly server: string
  /** Default: IndexedDB. */
  readonly storage?: OutboxStorage | undefined
}

/** The name of everything that belongs to the writes of a user on a server. */
export const nameOf = ({ server, user }: DiskOptions) => `tidewire ${server} ${user}`

// Storage that has not answered for so long never will.
const LIMIT_MS = 10_000

/** Opens the storage with the first step. `lost` is called when the browser has closed it. */
export function openDisk(options: DiskOptions, lost = () => {}): Disk {
  const disk = options.storage ? keyed(options.storage, nameOf(options)) : indexed(nameOf(options), lost)
  return {
    ...disk,
    async _run(shelf, step) {
      const timer = createTimer()
      const late = new Promise<never>((_, reject) => timer._set(LIMIT_MS, reject))
      // A step that storage gets to after the limit would write over what has happened since.
      const timely: typeof step = async (open) => {
        const result = timer._on && (await step(open))
        if (!timer._on) throw new Error('storage responded too late')
        return result as never
      }
      try {
        return await Promise.race([late, disk._run(shelf, timely)])
      } finally {
        timer._clear()
      }
    },
  }
}

const request = <T>(request: IDBRequest<T>) =>
  new Promise<T>((resolve, reject) => {
    request.onsuccess = () => resolve(request.result)
    request.onerror = () => reject(request.error)
  })

const SHELVES = ['outbox', 'lists']

/** Opens a database of any layout. Shelves that it lacks are added; what it has stays. */
async function open(name: string, version?: number): Promise<IDBDatabase> {
  const opening = indexedDB.open(name, version)
  const missing = () => SHELVES.filter((shelf) => !opening.result.objectStoreNames.contains(shelf))
  opening.onupgradeneeded = () => missing().forEach((shelf) => opening.result.createObjectStore(shelf))
  const db = await request(opening)
  if (!missing().length) return db
  db.close()
  return open(name, db.version + 1)
}

function indexed(name: string, lost: () => void): Disk {
  let opening: Promise<IDBDatabase> | undefined

  function opened(): Promise<IDBDatabase> {
    return (opening ??= open(name).then((db) => {
      // A newer page, or somebody who clears the storage, does not wait for this one.
      db.onversionchange = db.onclose = () => {
        db.close()
        opening = undefined
        lost()
      }
      return db
    }))
  }

  async function attempt<T>(shelf: string, step: (shelf: Shelf<never>) => Promise<T>): Promise<T> {
    const transaction = (await opened()).transaction(shelf, 'readwrite', { durability: shelf === 'outbox' ? 'strict' : 'relaxed' })
    const store = transaction.objectStore(shelf)
    const done = new Promise((resolve, reject) => {
      transaction.oncomplete = resolve
      transaction.onabort = () => reject(transaction.error)
    })
    const result = step({
      // Requests alone keep a transaction open: nothing else is waited for in a step.
      _all: async () => {
        const [keys, texts] = await Promise.all([request(store.getAllKeys()), request<string[]>(store.getAll())])
        return keys.map((key, i) => [key as never, texts[i] as string])
      },
      _get: (key) => request(store.get(key)),
      _set: (key, text) => void (text === undefined ? store.delete(key) : store.put(text, key)),
      _clear: () => void store.clear(),
    }).catch((error) => {
      transaction.abort()
      throw error
    })
    return (await Promise.all([result, done]))[0]
  }

  return {
    _run: (shelf, step) =>
      attempt(shelf, step).catch(async (error) => {
        // The browser has closed it, or it is full: lists are worth less than writes.
        if (error?.name === 'QuotaExceededError') await attempt('lists', async (lists) => lists._clear())
        else opening = undefined
        return attempt(shelf, step)
      }),
    _close: () => void opening?.then((db) => db.close(), () => {}),
  }
}

/** The storage of an application, which one process has to itself. */
function keyed(storage: OutboxStorage, name: string): Disk {
  // One thing after the other. A program that ends in between has done the first of them.
  let last: Promise<unknown> = Promise.resolve()
  const keys = async (prefix: string) => [...(await storage.keys())].filter((key) => key.startsWith(prefix))
  const clear = async (prefix: string) => Promise.all((await keys(prefix)).map((key) => storage.delete(key)))
  const readable = new Set<string>()

  /** Returns nothing for a value that cannot be read, as Android cannot one of over 2 MB. */
  async function read(key: string): Promise<string | undefined> {
    const get = async () => (await storage.get(key)) ?? ''
    try {
      const text = await get().catch(get)
      readable.add(key)
      return text
    } catch (error) {
      // The value is not the cause if it was read before.
      if (readable.has(key)) throw error
      return undefined
    }
  }

  return {
    _run(shelf, step) {
      const prefix = `${name} ${shelf} `
      const run = async () => {
        const changes: (() => unknown)[] = []
        const result = await step({
          _all: async () => {
            const all = await Promise.all((await keys(prefix)).map(async (key) => [+key.slice(prefix.length), await read(key)] as [never, string | undefined]))
            return all.sort(([a], [b]) => a - b)
          },
          _get: async (key) => storage.get(prefix + key),
          _set(key, text) {
            if (shelf === 'outbox') readable.add(prefix + key)
            changes.push(() => (text === undefined ? storage.delete(prefix + key) : storage.set(prefix + key, text)))
          },
          _clear: () => void changes.push(() => clear(prefix)),
        })
        for (const change of changes) {
          try {
            await change()
          } catch (error) {
            if (shelf !== 'outbox') throw error
            // The storage may be full, and lists are worth less than writes. Only this change is
            // repeated, because the earlier ones have taken effect.
            await clear(`${name} lists `)
            await change()
          }
        }
        return result
      }
      const running = last.then(run)
      last = running.catch(() => {})
      return running
    },
    _close() {},
  }
}

/** What a page has left for the next one under a name, without waiting. */
export function recalled(name: string): readonly unknown[] {
  try {
    const left = JSON.parse(deviceStorage()[name] as string) as unknown
    if (Array.isArray(left)) return left
  } catch {
    // There is no storage, or the browser forbids it.
  }
  return []
}

/**
 * What pages of a user have left, as texts by name. Each has a name of its own: they may end at the
 * same time.
 */
export function leftFor(user: string): readonly (readonly [string, string])[] {
  try {
    return Object.keys(deviceStorage()).flatMap((name) => (name.slice(name.indexOf(' ') + 1) === user ? [[name, deviceStorage()[name] as string]] : []))
  } catch {
    return []
  }
}

/** Keeps a text for the next page, or nothing. Returns whether there was room. */
export function kept(name: string, text?: string): boolean {
  try {
    if (text) deviceStorage()[name] = text
    else delete deviceStorage()[name]
    return true
  } catch {
    return false
  }
}

/** JSON of a value, or undefined if it is too deep for that: such a list is not kept. */
export function stringify(value: unknown): string | undefined {
  try {
    return JSON.stringify(value)
  } catch {
    return undefined
  }
}
