/**
 * The library for an application's backend. It needs only the Fetch API and Web Crypto.
 *
 * ```ts
 * const tw = createBackend({ url, key, secret })
 * await tw.publish(room({ id: 7 }), { text: 'hi' })
 * export const POST = tw.handler({ subscribe: ({ actor, params }) => actor.id === params.id })
 * ```
 */
import type { StreamName } from '../definitions/names.js'
import { type BackendOptions, createBackend } from './backend.js'
import type { StreamOptions, StreamWriter } from './stream.js'
import type { InitialStream } from '../stream/types.js'

export { TidewireError } from '../util/error.js'
export { type Backend, type BackendOptions, type BackendWithDocuments, createBackend, type DocumentBackendOptions } from './backend.js'
export type { Actor, HandlerOptions, MutationCall, MutationHandlers } from './callbacks.js'
export type { BackendDocument, BackendDocumentOptions } from './documents.js'
export type { Handler } from './handler.js'
export { toNodeHandler } from './node.js'
export { type ReadOptions, read } from './read.js'
export { Refusal } from './refusal.js'
export type { StreamOptions, StreamWriter } from './stream.js'
export type { WebhookEvent } from './callbacks.js'
export type { ClosedBy, InitialStream } from '../stream/types.js'

/**
 * Creates a durable stream of JSON values, and returns its writer. Each needs a name of its own.
 */
export function createStream<Value = unknown>(name: StreamName<Value> | string, options: BackendOptions, more?: StreamOptions): Promise<StreamWriter<Value>> {
  return createBackend(options).createStream(name, more)
}

/** Reads what a durable stream has now: plain data for the option `initial`. */
export function readStream<Value = unknown>(name: StreamName<Value> | string, options: BackendOptions): Promise<InitialStream<Value>> {
  return createBackend(options).readStream(name)
}
