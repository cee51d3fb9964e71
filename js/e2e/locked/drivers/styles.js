// The ways to run statements through each driver. A pool has one connection, so requests queue.
// Each style selects the number n, and after that result n + 1.
import { promisify } from 'node:util'
import mysql from 'mysql2'
import mysqlPromise from 'mysql2/promise'
import pg from 'pg'
import postgres4 from 'postgres'
import postgres3 from 'postgres-3'

const twice = (select) => async (n) => {
  await select(n)
  await select(n + 1)
}

const twiceByCallback = (select) => (n, done) => select(n, (error) => (error ? done(error) : select(n + 1, done)))

export async function pgStyles(live, { postgres: connectionString }) {
  const pool = live.trace(live.trace(new pg.Pool({ connectionString, max: 1 })))
  const client = live.trace(new pg.Client({ connectionString }))
  await client.connect()
  const text = 'select $1::int'
  const styles = {
    pool: twice((n) => pool.query(text, [n])),
    'pool, config': twice((n) => pool.query({ text, values: [n] })),
    'pool, callback': promisify(twiceByCallback((n, done) => pool.query(text, [n], done))),
    client: twice((n) => client.query(text, [n])),
    'client, callback': promisify(twiceByCallback((n, done) => client.query(text, [n], done))),
    async transaction(n) {
      const borrowed = await pool.connect()
      await borrowed.query('begin')
      await twice((n) => borrowed.query(text, [n]))(n)
      await borrowed.query('commit')
      borrowed.release()
    },
    'transaction, callback': promisify((n, done) =>
      pool.connect((_, borrowed, release) => {
        const select = twiceByCallback((n, next) => borrowed.query(text, [n], next))
        const end = (error) => {
          release()
          done(error)
        }
        borrowed.query('begin', () => select(n, () => borrowed.query('commit', end)))
      }),
    ),
  }
  return { styles, close: () => Promise.all([pool.end(), client.end()]) }
}

const postgresStyles = (postgres) => (live, urls) => {
  const sql = live.trace(postgres(urls.postgres, { max: 1 }))
  const styles = {
    tag: twice((n) => sql`select ${n}::int`),
    fragments: twice((n) => sql`select ${sql`${n}::int`} as ${sql('a')} where 1 in ${sql([1, 2])}`),
    unsafe: twice((n) => sql.unsafe('select $1::int', [n]).values()),
    cursor: twice(async (n) => {
      for await (const _ of sql`select ${n}::int`.cursor());
    }),
    transaction: (n) =>
      sql.begin(async (tx) => {
        await tx`select ${n}::int`
        await tx.savepoint((inner) => inner`select ${n + 1}::int`)
      }),
    async reserved(n) {
      const reserved = await sql.reserve()
      await twice((n) => reserved`select ${n}::int`)(n)
      reserved.release()
    },
  }
  return { styles, close: () => sql.end() }
}

export const postgres3Styles = postgresStyles(postgres3)
export const postgres4Styles = postgresStyles(postgres4)

export async function mysqlStyles(live, { mysql: uri }) {
  const options = { uri, connectionLimit: 1, namedPlaceholders: true }
  const callbacks = live.trace(mysql.createPool(options))
  const pool = live.trace(mysqlPromise.createPool(options))
  const connection = live.trace(await mysqlPromise.createConnection(uri))
  const styles = {
    query: twice((n) => pool.query('select ?', [n])),
    'identifiers and lists': twice((n) => pool.query('select 1 as ?? where (1, 2) in (?)', ['a', [[1, n]]])),
    'named query': twice((n) => pool.query('select :n', { n })),
    execute: twice((n) => pool.execute('select ?', [n])),
    'named execute': twice((n) => pool.execute('select :a, :n, :a', { n, a: 1 })),
    connection: twice((n) => connection.query({ sql: 'select ?', values: [n] })),
    'query, callback': promisify(twiceByCallback((n, done) => callbacks.query('select ?', [n], done))),
    'execute, callback': promisify(twiceByCallback((n, done) => callbacks.execute('select ?', [n], done))),
    'promise()': twice((n) => callbacks.promise().query('select ?', [n])),
    async transaction(n) {
      const borrowed = await pool.getConnection()
      await borrowed.beginTransaction()
      await twice((n) => borrowed.query('select ?', [n]))(n)
      await borrowed.commit()
      borrowed.release()
    },
    'transaction, callback': promisify((n, done) =>
      callbacks.getConnection((_, borrowed) => {
        const select = twiceByCallback((n, next) => borrowed.query('select ?', [n], next))
        const end = (error) => {
          borrowed.release()
          done(error)
        }
        borrowed.beginTransaction(() => select(n, () => borrowed.commit(end)))
      }),
    ),
  }
  return { styles, close: () => Promise.all([callbacks.promise().end(), pool.end(), connection.end()]) }
}
