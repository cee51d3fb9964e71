// The server's update merger, with Yjs as its oracle.
import { execFileSync, spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, expect, inject, it } from 'vitest'
import * as Y from 'yjs'
import { generator } from '../test/support/random.js'
import { LONG } from '../test/support/settings.js'

interface Merged {
  merged: Uint8Array
  vector: Uint8Array
  added: Uint8Array[]
}

let merge: (updates: Uint8Array[], since?: Uint8Array) => Promise<Merged>
let stop: () => void

beforeAll(() => {
  const program = join(inject('folder'), 'yupdate')
  execFileSync('go', ['build', '-o', program, './test/peers/yupdate'], {
    cwd: fileURLToPath(new URL('../..', import.meta.url)),
  })
  const child = spawn(program, { stdio: ['pipe', 'pipe', 'inherit'] })
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]()
  const encode = (data: Uint8Array) => Buffer.from(data).toString('base64')
  const decode = (text: string) => new Uint8Array(Buffer.from(text, 'base64'))
  stop = () => child.stdin.end()
  merge = async (updates, since) => {
    child.stdin.write(`${JSON.stringify({ updates: updates.map(encode), since: since && encode(since) })}\n`)
    const line = await lines.next()
    if (line.done) throw new Error('yupdate has ended without an answer')
    const answer = JSON.parse(line.value)
    if (answer.error) throw new Error(answer.error)
    return { merged: decode(answer.merged), vector: decode(answer.vector), added: (answer.added ?? []).map(decode) }
  }
})
afterAll(() => stop?.())

function documentOf(updates: Uint8Array[], clientID?: number): Y.Doc {
  const doc = new Y.Doc()
  if (clientID !== undefined) doc.clientID = clientID
  for (const update of updates) Y.applyUpdate(doc, update)
  return doc
}

function contentOf(doc: Y.Doc): unknown {
  const plain = (value: unknown): unknown => (value instanceof Y.Doc ? value.guid : value)
  return {
    text: doc.getText('text').toDelta(),
    map: Object.fromEntries(Object.entries(doc.getMap('map').toJSON()).map(([key, value]) => [key, plain(value)])),
    array: doc.getArray('array').toJSON(),
    xml: doc.getXmlFragment('xml').toString(),
  }
}

/** Makes one random edit. Text has no surrogate pairs, inside which Yjs itself diverges. */
function edit(doc: Y.Doc, undo: Y.UndoManager, below: (n: number) => number): void {
  const [text, map, array, xml] = [
    doc.getText('text'),
    doc.getMap('map'),
    doc.getArray('array'),
    doc.getXmlFragment('xml'),
  ]
  const word = () => 'añ€bc'.slice(below(4))
  const range = (length: number): [number, number] => {
    const start = below(length + 1)
    return [start, Math.min(1 + below(5), length - start)]
  }
  const nested = map.get('nested')
  const paragraph = xml.length > 0 ? (xml.get(below(xml.length)) as Y.XmlElement) : undefined
  const edits = [
    () => text.insert(text.length, word()),
    () => text.insert(below(text.length + 1), word()),
    () => text.insert(below(text.length + 1), word(), { italic: true }),
    () => text.delete(...range(text.length)),
    () => text.format(...range(text.length), { bold: below(2) ? true : null }),
    () => text.insertEmbed(below(text.length + 1), { image: word() }),
    () => map.set(`key${below(3)}`, [1.5, -below(1e6), null, { word: word() }, new Uint8Array([1, 2]), 2n][below(6)]),
    () => map.delete(`key${below(3)}`),
    () => map.set('nested', new Y.Text(word())),
    () => nested instanceof Y.Text && nested.insert(below(nested.length + 1), word()),
    () => map.set('sub', new Y.Doc({ guid: `sub${below(100)}`, meta: { a: 1 }, autoLoad: true })),
    () => array.insert(below(array.length + 1), [below(99), '😀', [word()], 0.1]),
    () => array.delete(...range(array.length)),
    () => {
      const element = new Y.XmlElement('p')
      element.insert(0, [new Y.XmlText(word())])
      xml.insert(below(xml.length + 1), [element])
    },
    () => paragraph?.setAttribute('class', word()),
    () => paragraph && xml.delete(below(xml.length)),
    () => undo.undo(),
    () => undo.redo(),
  ]
  edits[below(edits.length)]?.()
}

/** Three clients edit through a table that loses, repeats, reorders and partly merges updates. */
async function simulate(seed: number): Promise<{ all: Uint8Array[]; rows: Uint8Array[] }> {
  const random = generator(seed)
  const below = (n: number) => Math.floor(random() * n)
  const all: Uint8Array[] = []
  let rows: Uint8Array[] = []
  const store = (update: Uint8Array) => rows.splice(below(rows.length + 1), 0, update)
  const clients = [1, 2 ** 31 + seed, 300].map((id) => {
    const doc = documentOf([], id)
    doc.on('update', (update: Uint8Array) => {
      all.push(update)
      for (let copies = [0, 1, 1, 1, 1, 2][below(6)] ?? 1; copies > 0; copies--) store(update)
    })
    const types = [doc.getText('text'), doc.getArray('array'), doc.getXmlFragment('xml')]
    return { doc, undo: new Y.UndoManager(types, { captureTimeout: 0 }) }
  })
  const sync = async (doc: Y.Doc) => {
    store(Y.encodeStateAsUpdate(doc, (await merge(rows)).vector))
    Y.applyUpdate(doc, (await merge(rows, Y.encodeStateVector(doc))).merged, 'server')
  }
  for (let step = 0; step < 130; step++) {
    const { doc, undo } = clients[below(3)] as (typeof clients)[number]
    const dice = below(100)
    if (dice < 84) edit(doc, undo, below)
    else if (dice < 93) await sync(doc)
    else {
      const chosen = rows.map(() => below(3) > 0)
      const { merged } = await merge(rows.filter((_, i) => chosen[i]))
      rows = rows.filter((_, i) => !chosen[i])
      store(merged)
    }
  }
  for (let round = 0; round < 4; round++) for (const { doc } of clients) await sync(doc)
  const expected = contentOf(documentOf(all))
  for (const { doc } of clients) expect(contentOf(doc), `seed ${seed}`).toEqual(expected)
  return { all, rows }
}

it('converges to what Yjs makes of all edits', { timeout: 600_000 }, async () => {
  for (let seed = 1; seed <= (LONG ? 30 : 3); seed++) {
    const { all, rows } = await simulate(seed)
    const oracle = documentOf(all)
    const { merged, vector, added } = await merge(rows)
    for (const updates of [[merged], added, rows])
      expect(contentOf(documentOf(updates)), `seed ${seed}`).toEqual(contentOf(oracle))
    expect(merged.length, `seed ${seed}`).toBeLessThanOrEqual(1.2 * Y.encodeStateAsUpdate(oracle).length)
    expect(Y.decodeStateVector(vector)).toEqual(Y.decodeStateVector(Y.encodeStateVector(oracle)))
  }
})

it('is about as large as in Yjs after shapes were replaced and values pushed', async () => {
  const doc = documentOf([], 2 ** 31)
  const updates: Uint8Array[] = []
  doc.on('update', (update: Uint8Array) => updates.push(update))
  for (let i = 0; i < 600; i++) {
    doc.getMap('map').set(`shape${i % 20}`, new Y.Map(Array.from('abcdefghijk', (key) => [key, i] as const)))
  }
  for (let i = 0; i < 600; i++) doc.getArray('array').push([i])
  const { merged } = await merge(updates)
  expect(contentOf(documentOf([merged]))).toEqual(contentOf(doc))
  expect(merged.length).toBeLessThanOrEqual(1.2 * Y.encodeStateAsUpdate(doc).length)
})

it('keeps apart adjacent text that has different right origins', async () => {
  const a = documentOf([], 2)
  const updates: Uint8Array[] = []
  a.on('update', (update: Uint8Array) => updates.push(update))
  a.getText('text').insert(0, 'a')
  const b = documentOf(updates, 1)
  b.getText('text').insert(1, 'X')
  Y.applyUpdate(a, Y.encodeStateAsUpdate(b))
  a.getText('text').insert(1, 'b')
  expect(
    documentOf([(await merge(updates)).merged])
      .getText('text')
      .toString(),
  ).toBe('abX')
})

it('counts and cuts text in UTF-16 units', async () => {
  const doc = documentOf([], 1)
  const updates: Uint8Array[] = []
  doc.on('update', (update: Uint8Array) => updates.push(update))
  const text = doc.getText('text')
  text.insert(0, '😀a😀b😀')
  text.delete(2, 1)
  text.delete(3, 2)
  expect(
    documentOf([(await merge(updates)).merged])
      .getText('text')
      .toString(),
  ).toBe(text.toString())
})

it('accepts no corrupted update that makes Yjs throw', { timeout: 600_000 }, async () => {
  const random = generator(7)
  const below = (n: number) => Math.floor(random() * n)
  const { all } = await simulate(1)
  const runs = LONG ? 3000 : 200
  let accepted = 0
  for (let run = 0; run < runs; run++) {
    const at = below(all.length)
    const corrupted = Uint8Array.from(all[at] as Uint8Array)
    for (let flips = 1 + below(3); flips > 0; flips--) corrupted[below(corrupted.length)] = below(below(2) ? 256 : 12)
    const result = await merge(all.map((update, i) => (i === at ? corrupted : update))).catch(() => undefined)
    if (!result) continue
    accepted++
    for (const updates of [[result.merged], result.added]) Y.encodeStateAsUpdate(documentOf(updates))
  }
  expect(accepted).toBeGreaterThan(runs / 20)
  expect(accepted).toBeLessThan(runs / 2)
})

it('drops types that are nested too deeply for Yjs to load', async () => {
  const doc = new Y.Doc()
  const updates: Uint8Array[] = []
  doc.on('update', (update: Uint8Array) => updates.push(update))
  doc.getText('text').insert(0, 'kept')
  let list = doc.getArray<unknown>('nested')
  for (let level = 0; level < 60; level++) {
    // Each edit alone is shallow, and each type finds its parent through a neighbor.
    doc.transact(() => {
      for (let i = 0; i < 100; i++) {
        const inner = new Y.Array<unknown>()
        list.push(['before'])
        list.insert(i % 2, [inner])
        list = inner
      }
    })
  }
  const loaded = documentOf([(await merge(updates.reverse())).merged])
  let depth = 0
  for (let at = loaded.getArray('nested'); ; depth++) {
    const inner = at.toArray().find((value) => value instanceof Y.Array)
    if (!inner) break
    at = inner
  }
  expect(depth).toBe(256)

  const before = Y.encodeStateVector(loaded)
  loaded.getArray('nested').delete(0, 2)
  const { merged } = await merge([...updates, Y.encodeStateAsUpdate(loaded, before)])
  expect(documentOf([merged]).getText('text').toString()).toBe('kept')
})
