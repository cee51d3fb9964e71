// Runs Metro's bundle in a context that has none of the globals of Node or of a browser.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createContext, Script } from 'node:vm'
import type { ReactNode } from 'react'
import { inject } from 'vitest'
import type { ClientWithStreams } from '../../src/client/client.js'

/** A tree that React's test renderer has mounted. */
interface Rendered {
  readonly root: { findAllByType(type: string): { readonly props: Record<string, (value?: unknown) => void> }[] }
}

interface Modules {
  tidewire: typeof import('../../src/index.js')
  'tidewire/ai': typeof import('../../src/integrations/ai/index.js')
  'tidewire/ai/react': typeof import('../../src/integrations/ai/react.js')
  'tidewire/local': typeof import('../../src/local/index.js')
  react: typeof import('react')
  'react-test-renderer': { create(element: ReactNode): Rendered }
  './starter/App': { App(): ReactNode }
  './guide': { client: ClientWithStreams; signIn(user: string, token: string): Promise<void>; signOut(): Promise<void> }
}

export type Load = <Name extends keyof Modules>(name: Name) => Modules[Name]

const filename = join(inject('nativeProject'), 'bundle.js')
const script = new Script(readFileSync(filename, 'utf8'), { filename })

/** Runs the bundle with `globals` as its global object, and returns a loader of its modules. */
export function runBundle(globals: object): Load {
  // Hermes has these beside the language's own.
  const context = createContext(Object.assign(globals, { TextEncoder, atob, btoa }))
  script.runInContext(context)
  return (name) => context.modules[name]()
}
