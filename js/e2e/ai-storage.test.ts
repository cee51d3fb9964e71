import postgres from 'postgres'
import { expect, it, onTestFinished, vi } from 'vitest'
import { type ChatRow, type SqlStorageOptions, sqlStorage } from '../src/integrations/ai/index.js'
import { readRow } from '../src/integrations/ai/rows.js'
import { startPostgres } from './postgres.js'
import { servePrinted } from './printed.js'

const TABLE = `CREATE TABLE "Turns" (id text PRIMARY KEY, chat text, position integer, author text, message text,
  status text, stream text, claim text, version integer, created_at integer DEFAULT 0);
  CREATE TABLE files (chat text, id text, content text, PRIMARY KEY (chat, id))`

const DATABASES: Record<string, () => Promise<SqlStorageOptions>> = {
  async PostgreSQL() {
    const database = await startPostgres()
    onTestFinished(() => database?.stop())
    database?.sql(TABLE)
    const sql = postgres(database?.url ?? '')
    onTestFinished(() => sql.end())
    return { table: 'public.Turns', query: (text, values) => sql.unsafe(text, values) }
  },
  async SQLite() {
    const app = await servePrinted('channels: [{pattern: unused, guard: public}]', TABLE)
    onTestFinished(app.close)
    return { table: 'Turns', query: async (text, values) => ({ rows: await app.sql(text, values) }) }
  },
}

const rowOf = (id: string, position: number, chat = 'ours'): ChatRow => ({
  id,
  chat,
  position,
  author: "o'brien",
  message: { id, role: 'user', parts: [], metadata: `"$1" ? \u0000 \\ é` },
  status: 'complete',
  stream: null,
  claim: null,
  version: 1,
})

it.each(Object.entries(DATABASES))('sqlStorage on %s lets one of two writers win', async (_, start) => {
  const options = await start()
  const storage = sqlStorage(options)
  const twice = async (write: () => Promise<boolean>) => (await Promise.all([write(), write()])).sort()
  const first = rowOf('z', 1)
  expect(await twice(() => storage.insert(first))).toEqual([false, true])
  expect((await storage.load('ours')).map(readRow)).toEqual([first])

  for (const row of [rowOf('a', 2), rowOf('a.reply', 2), rowOf('b', 3, 'theirs')]) await storage.insert(row)
  expect(await sqlStorage({ ...options, newest: 2 }).load('ours')).toMatchObject([{ id: 'a.reply' }, { id: 'a' }])

  const message = { ...first.message, metadata: 2 }
  const changed: ChatRow = { ...first, message, status: 'waiting', stream: 's', claim: 'c', version: 2 }
  expect(await twice(() => storage.update(changed, 1))).toEqual([false, true])
  await storage.remove([])
  await storage.remove(['a', 'a.reply'])
  expect((await storage.load('ours')).map(readRow)).toEqual([changed])
  expect((await storage.load('theirs')).map(readRow)).toEqual([rowOf('b', 3, 'theirs')])

  const { fileStore } = sqlStorage({ ...options, fileTable: 'files' })
  for (const chat of ['ours', 'ours', 'theirs']) await fileStore?.put(chat, 'f', `of ${chat}`)
  await fileStore?.remove('theirs', ['f'])
  expect([await fileStore?.get('ours', 'f'), await fileStore?.get('theirs', 'f')]).toEqual(['of ours', undefined])
})

it('sqlStorage binds question marks in the order of the text', async () => {
  const query = vi.fn(() => [])
  const row = rowOf('a', 1)
  await sqlStorage({ table: 'turns', placeholders: '?', query }).update(row, 0)
  expect(query).toHaveBeenCalledWith(
    'UPDATE "turns" SET message = ?,status = ?,stream = ?,claim = ?,version = ? WHERE id = ? AND version = ? RETURNING id',
    [JSON.stringify(row.message), 'complete', null, null, 1, 'a', 0],
  )
})

it('sqlStorage names a wrong option', async () => {
  const options = { table: 'turns', query: () => ({ changes: 1 }) as never }
  expect(() => sqlStorage({ ...options, table: '' })).toThrow(/table and query/)
  for (const newest of [1, 2.5, '9; --' as never]) expect(() => sqlStorage({ ...options, newest })).toThrow(/newest is/)
  await expect(sqlStorage(options).insert(rowOf('a', 1))).rejects.toThrow(/must return an array of rows/)
})
