import { readFileSync } from 'node:fs'
import { HocuspocusProvider } from '@hocuspocus/provider'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createClient } from '../../src/index.js'
import { openDocument } from '../../src/integrations/yjs/index.js'
import { UNSAVED_BYTES, UnsavedDocuments } from '../../src/integrations/yjs/unsaved.js'

// npm refuses to install a package whose optional peer is present in another version.
it('installs beside any version of the packages that applications used without it', () => {
  const { peerDependencies } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'))
  expect(peerDependencies).toMatchObject({ '@hocuspocus/provider': '*', 'y-indexeddb': '*', yjs: '*' })
})

it('says that a provider before version 4 is too old', () => {
  const { prototype } = HocuspocusProvider
  const since4 = Object.getOwnPropertyDescriptor(prototype, 'effectiveName') as PropertyDescriptor
  Reflect.deleteProperty(prototype, 'effectiveName')
  onTestFinished(() => void Object.defineProperty(prototype, 'effectiveName', since4))
  const client = createClient({ url: 'ws://server.test/v1/socket' })
  onTestFinished(() => client.close())
  expect(() => openDocument('page.1', { client })).toThrow('needs @hocuspocus/provider 4 or later')
})

it('bounds the unsaved documents, and loses edits only when no copy on the device can go', () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {})
  onTestFinished(() => warn.mockRestore())
  const update = { length: 0.4 * UNSAVED_BYTES } as Uint8Array
  const keptOf = (...names: string[]) => {
    const documents = new UnsavedDocuments()
    for (const name of names) documents.keep(`user\n${name}`, { update, durable: name === 'stored' })
    return names.filter((name) => documents.take(`user\n${name}`))
  }
  expect(keptOf('a', 'stored', 'b', 'c')).toEqual(['a', 'b', 'c'])
  expect(warn).not.toHaveBeenCalled()
  expect(keptOf('a', 'b', 'c', 'd')).toEqual(['b', 'c', 'd'])
  expect(warn).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('those of a are lost'))
})
