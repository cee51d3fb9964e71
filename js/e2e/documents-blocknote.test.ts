import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, inject, it, onTestFinished } from 'vitest'
import * as Y from 'yjs'
import { launch } from './browser.js'
import { configuration, KEY, startDatabase } from './documents.js'
import { Fixture } from './fixture.js'
import { sign } from './jwt.js'
import { installLocked } from './locked.js'
import { DemoServer } from './server.js'

const PAGE = `
import { BlockNoteEditor } from '@blocknote/core'
import { withCollaboration } from '@blocknote/core/yjs'
import { createClient } from 'tidewire'
import { openDocument } from 'tidewire/yjs'

createClient({ url: '/v1/socket', token: new URLSearchParams(location.search).get('token') })
openDocument('page.1').subscribe(({ doc, provider, status }) => {
  window.saving = status
  if (!doc || window.editor) return
  const collaboration = { provider, fragment: doc.getXmlFragment('default'), user: { name: 'A', color: '#0b7285' } }
  window.editor = BlockNoteEditor.create(withCollaboration({ collaboration }))
  editor.mount(document.querySelector('#root'))
})
window.operate = (count) => {
  for (let i = 0; i < count; i++) {
    const blocks = editor.document
    const block = blocks[(i * 7) % blocks.length]
    if (i % 3 === 0 || blocks.length < 10) editor.insertBlocks([{ type: 'paragraph', content: 'Block ' + i }], block)
    else if (i % 3 === 1) editor.updateBlock(block, { type: i % 2 ? 'heading' : 'bulletListItem' })
    else editor.removeBlocks([block])
  }
}`

it('BlockNote in two windows stays about as small as in Yjs', { timeout: 300_000 }, async () => {
  const folder = mkdtempSync(join(inject('folder'), 'blocknote-'))
  // Its optional peers are prereleases of the next Yjs, which npm cannot resolve.
  installLocked('blocknote', folder, '--legacy-peer-deps', '--omit=dev')
  writeFileSync(join(folder, 'page.js'), PAGE)
  const database = await startDatabase('SQLite')
  database.page()
  const server = await DemoServer.start(configuration(database))
  onTestFinished(() => server.stop())
  // The editor and the provider must have one copy of Yjs.
  const alias = { yjs: fileURLToPath(new URL('../node_modules/yjs', import.meta.url)) }
  const fixture = await Fixture.serve(server.url, join(folder, 'page.js'), { alias })
  onTestFinished(() => fixture.stop())
  const browser = await launch()
  onTestFinished(() => browser.close())
  const [ann, bob] = [await browser.newPage(), await browser.newPage()]
  for (const [sub, tab] of Object.entries({ ann, bob })) {
    await tab.goto(`${fixture.url}/?token=${sign({ sub })}`)
    await expect.poll(() => tab.evaluate('window.saving')).toBe('saved')
  }
  await ann.evaluate('operate(400)')
  await expect.poll(() => ann.evaluate('window.saving')).toBe('saved')
  const blocks = await ann.evaluate('editor.document')
  expect(JSON.stringify(blocks)).toContain('Block 399')
  await expect.poll(() => bob.evaluate('editor.document')).toEqual(blocks)

  const response = await fetch(`${server.url}/v1/documents/page.1`, { headers: { Authorization: `Bearer ${KEY}` } })
  const [ours, theirs] = [(await response.arrayBuffer()).byteLength, Y.encodeStateAsUpdate(database.rebuild(1)).length]
  console.log(`BlockNote: ${ours} bytes, and ${theirs} in Yjs`)
  expect(ours).toBeLessThanOrEqual(1.2 * theirs)
})
