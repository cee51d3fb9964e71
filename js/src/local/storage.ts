import { IS_NATIVE } from '../util/platform.js'
import type { LocalOptions } from './types.js'
import type { OutboxStorage } from './write.js'

const METHODS = ['get', 'set', 'delete', 'keys']
const ITEM_METHODS = ['getItem', 'setItem', 'removeItem', 'getAllKeys']

const has = (storage: object, methods: readonly string[]) =>
  methods.every((name) => (storage as Record<string, unknown>)[name])

const isOutboxStorage = (storage: object): storage is OutboxStorage => has(storage, METHODS)

/** Throws if the option `storage` lacks methods, or is missing in React Native. */
export function checkStorage(storage: object | undefined): void {
  if (IS_NATIVE && !storage) {
    throw new TypeError('tidewire: local() would lose queued writes at a restart; pass storage: AsyncStorage')
  }
  if (storage && !isOutboxStorage(storage) && !has(storage, ITEM_METHODS)) {
    throw new TypeError(`tidewire: storage must have the methods ${METHODS} or ${ITEM_METHODS}`)
  }
}

/** Returns the option `storage` with the method names of {@link OutboxStorage}. */
export function storageOf({ storage }: LocalOptions): OutboxStorage | undefined {
  if (!storage || isOutboxStorage(storage)) return storage
  return {
    get: (key) => storage.getItem(key),
    set: (key, value) => storage.setItem(key, value),
    delete: (key) => storage.removeItem(key),
    keys: () => storage.getAllKeys(),
  }
}
