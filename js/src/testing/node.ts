/**
 * Tests of an application's rules, in Node: the real server on a database of its own, and a client
 * for any actor.
 *
 * ```ts
 * const app = await startTestServer({ setup: 'schema.sql' })
 * afterAll(app.close)
 *
 * test('only the author deletes a task', async () => {
 *   await app.as('bob').expectDenied(deleteTask({ id: '001' }))
 *   await app.as('ann').expectAllowed(deleteTask({ id: '001' }))
 * })
 * ```
 */
export { startTestServer } from './real/start.js'
export type { ActorClient, RunningTestServer, TestServerOptions } from './real/types.js'
