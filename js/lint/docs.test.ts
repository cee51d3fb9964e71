import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { typeCheck } from '../test/support/compiler.js'

const root = fileURLToPath(new URL('../..', import.meta.url)).replace(/\/$/, '')

/** What the examples take for given. */
const GIVEN = `
declare function show(...shown: readonly unknown[]): void
declare function draw(...drawn: readonly unknown[]): void
declare function reload(): void
declare function chime(): void
declare function save(value: unknown): Promise<void>
declare const expect: typeof import('vitest').expect
declare const userId: string
declare const url: string
interface Card { readonly id: number; readonly title: string }
`
/** Names that one example defines and later ones use. An example can shadow these globals. */
const SHARED = `
/// <reference types="vite/client" />
import { createClient, defineChannel, defineEntity, defineMutation, defineQuery, type Filter, type Sort } from 'tidewire'
const aClient = createClient({ url: '' })
const aChat = defineChannel('chat.{room}').types<{ message: { text: string } }>()
const aRoom = aClient.channel(aChat({ room: '' }))
const aBoard = defineQuery<{ board: number }, { id: number; title: string }>('board')
const aRename = defineMutation<{ id: number; title: string }>('renameCard')
const aFeed = defineQuery<{ order?: 'new' | 'top' }, { id: number; title: string }>('feed')
const aCard = defineEntity<{ id: number; title: string }>('card')
type IssueFilter = Filter<{ state: 'open' | 'started' | 'done'; assignee_id: string | null }, { labels: { id: number } }>
const someIssues = defineQuery<{ project: number; filter?: IssueFilter; sort?: Sort<'priority' | 'due'> }, { id: number; title: string }>('issues')
declare global {
  const app: import('express').Express, pool: object, queryClient: import('@tanstack/query-core').QueryClient
  const feed: typeof aFeed, issues: typeof someIssues, cardRecord: typeof aCard
  const client: typeof aClient, chat: typeof aChat, room: typeof aRoom, board: typeof aBoard, renameCard: typeof aRename
}
`

/** What the guide to the AI chat imports from the application. */
const CHAT_APP = `
export { chatMessages, locate } from '../e2e/fixtures/chat-app.js'
// It is a component of every framework.
export declare const Conversation: ((chat: import('tidewire/ai/react').LiveChatHook<import('ai').UIMessage>) => null) & readonly []
export declare const model: import('ai').LanguageModel, tools: import('ai').ToolSet, storage: import('tidewire/ai').ChatStorage
export declare const chatRecord: typeof cardRecord
export declare function actorOf(request: Request): Promise<{ id: string } | null>
export declare function after(work: Promise<unknown>): void
export declare function memberOf(request: Request, chat: string): Promise<string | undefined>
`

/** The packages of the guide to React Native. e2e/native/expo.test.ts checks with the real ones. */
const NATIVE = `
declare module '@react-native-async-storage/async-storage'
declare module 'expo-secure-store'
`

/** The pages outside docs whose examples are checked. */
const OTHER_PAGES = [
  'README.md',
  'site/home.md',
  'ackbus/README.md',
  'examples/recipes/README.md',
  'js/src/crosstab/README.md',
  'js/e2e/fixtures/components.md',
]

/**
 * The examples in TypeScript of the pages in docs and of `OTHER_PAGES`, by their name as a file.
 * The names are in e2e, from where all packages can be imported.
 */
function examples(): Map<string, string> {
  const found = new Map([[`${root}/js/e2e/docs.shared.ts`, SHARED]])
  const pages = readdirSync(`${root}/docs`, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.md')).map((name) => `docs/${name}`)
  for (const page of [...OTHER_PAGES, ...pages]) {
    const blocks = [...readFileSync(`${root}/${page}`, 'utf8').matchAll(/^```(tsx?)\n(.*?)^```$/gms)]
    blocks.forEach(([, language, code = ''], i) => {
      const imported = /^\/\/ (editor.ts|connect.ts|Tasks.tsx)/.exec(code)?.[1]
      if (imported) found.set(`${root}/js/e2e/${imported}`, code)
      found.set(`${root}/js/e2e/${page.replaceAll('/', '.')}.${i}.${language}`, `${code.includes("/solid'") ? '/** @jsxImportSource solid-js */' : ''}${code}\n${GIVEN}\nexport {}`)
    })
  }
  found.set(`${root}/js/e2e/tidewire.gen.ts`, readFileSync(`${root}/internal/cli/testdata/quickstart.gen.ts.txt`, 'utf8'))
  found.set(`${root}/js/e2e/teams.gen.ts`, readFileSync(`${root}/internal/cli/testdata/tutorial.gen.ts.txt`, 'utf8'))
  found.set(`${root}/js/e2e/projects.gen.ts`, readFileSync(`${root}/internal/cli/testdata/home.gen.ts.txt`, 'utf8'))
  found.set(`${root}/js/e2e/src/teams.gen.ts`, "export * from '../teams.gen.js'")
  found.set(`${root}/js/e2e/chat-app.ts`, CHAT_APP)
  found.set(`${root}/js/e2e/docs.native.d.ts`, NATIVE)
  // The first two of the package are a whole program.
  const guide = readFileSync(`${root}/js/README.md`, 'utf8')
  found.set(`${root}/js/e2e/tidewire.ts`, /^```ts\n(.*?)^```$/ms.exec(guide)?.[1] ?? '')
  found.set(`${root}/js/e2e/Chat.tsx`, /^```tsx\n(.*?)^```$/ms.exec(guide)?.[1] ?? '')
  return found
}

it('the examples of the documentation have the right types', { timeout: 300_000 }, () => {
  const files = examples()
  expect(files.size).toBeGreaterThan(20)
  const config = JSON.parse(readFileSync(`${root}/js/tsconfig.json`, 'utf8')) as { compilerOptions: object }
  const compilerOptions = {
    ...config.compilerOptions,
    jsx: 'react-jsx',
    noUnusedLocals: false,
    noUnusedParameters: false,
    paths: {
      tidewire: ['./src/index.ts'],
      'tidewire/worker/host': ['./src/crosstab/worker/serve.ts'],
      'tidewire/worker/*': ['./src/crosstab/worker/*.ts'],
      'tidewire/yjs/*': ['./src/integrations/yjs/*.ts'],
      'tidewire/*': ['./src/*/index.ts', './src/*.ts', './src/bindings/*.ts', './src/integrations/*/index.ts', './src/integrations/*.ts'],
    },
  }
  const isChecked = (file: string) => files.has(file)
  const { checked, errors } = typeCheck({ folder: `${root}/js`, compilerOptions, files, isChecked })
  expect(errors).toBe('')
  expect(checked).toHaveLength(files.size)
})
