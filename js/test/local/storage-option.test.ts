import { expect, it } from 'vitest'
import { local } from '../../src/local/index.js'
import { storageOf } from '../../src/local/storage.js'

const withMethods = (names: string) => Object.fromEntries(names.split(' ').map((name) => [name, () => name])) as never

it.each([
  ['get set delete keys', 'get set delete keys'],
  ['getItem setItem removeItem getAllKeys', 'getItem setItem removeItem getAllKeys'],
  ['getItem setItem removeItem getAllKeys get set delete keys', 'get set delete keys'],
])('of a storage with %s, calls %s', (names, called) => {
  const storage = storageOf({ storage: withMethods(names) })
  expect([storage?.get(''), storage?.set('', ''), storage?.delete(''), storage?.keys()].join(' ')).toBe(called)
})

it.each(['default', 'getItem setItem removeItem', 'get set delete getAllKeys'])('rejects one with %s', (names) => {
  expect(() => local({ storage: withMethods(names) })).toThrow('storage must have the methods')
})
