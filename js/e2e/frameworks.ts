// Builds the guides' components into one script for each framework, with its compiler.
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import { build, type Plugin, transformSync } from 'esbuild'
import { documented } from './site.js'

interface Framework {
  /** Turns a sample into JavaScript. */
  compile(code: string): string | Promise<string>
  /** A module that exports `mount(component, target, props)`, which returns a setter of props. */
  readonly mount: string
  /** The application's component for a chat. It shows `describe(messages)`, and can ask. */
  readonly conversation: string
}

const require = createRequire(import.meta.url)

export const FRAMEWORKS = {
  React: {
    compile: (code) => transformSync(code, { loader: 'tsx', jsx: 'automatic' }).code,
    mount: `import { createElement, StrictMode } from 'react'
      import { createRoot } from 'react-dom/client'
      export function mount(component, target, props) {
        const root = createRoot(target)
        const set = (props) => root.render(createElement(StrictMode, null, createElement(component, props)))
        set(props)
        return set
      }`,
    conversation: `export default ({ messages, sendMessage }) =>
      <><p>{describe(messages)}</p><button onClick={() => sendMessage(question)}>Ask</button></>`,
  },
  Vue: {
    async compile(code) {
      const { compileScript, parse } = await import('vue/compiler-sfc')
      return compileScript(parse(code).descriptor, { id: 'sample', inlineTemplate: true }).content
    },
    mount: `import { createApp, h, ref } from 'vue'
      export function mount(component, target, first) {
        const props = ref(first)
        createApp(() => h(component, props.value)).mount(target)
        return (next) => { props.value = next }
      }`,
    conversation: `<script setup>defineProps(['chat']); const { describe, question } = window</script>
      <template><p>{{ describe(chat.messages) }}</p><button @click="chat.sendMessage(question)">Ask</button></template>`,
  },
  Svelte: {
    compile: async (code) => (await import('svelte/compiler')).compile(code, {}).js.code,
    mount: `import { createClassComponent } from 'svelte/legacy'
      export function mount(component, target, props) {
        const instance = createClassComponent({ component, target, props })
        return (next) => instance.$set(next)
      }`,
    conversation: `<script>const { chat } = $props()</script>
      <p>{describe(chat.messages)}</p><button onclick={() => chat.sendMessage(question)}>Ask</button>`,
  },
  Solid: {
    compile(code) {
      const untyped = transformSync(code, { loader: 'tsx', jsx: 'preserve' }).code
      return require('@babel/core').transformSync(untyped, { presets: [require.resolve('babel-preset-solid')] }).code
    },
    mount: `import { createStore } from 'solid-js/store'
      import { createComponent, render } from 'solid-js/web'
      export function mount(component, target, first) {
        const [props, set] = createStore(first)
        render(() => createComponent(component, props), target)
        return set
      }`,
    conversation: `export default (chat) =>
      <><p>{describe(chat.messages)}</p><button onClick={() => chat.sendMessage(question)}>Ask</button></>`,
  },
  Angular: {
    compile(code) {
      // The just-in-time compiler finds signal members by decorators, which Angular's CLI adds too.
      const marked = code
        .replace(/\w+ = input\b/g, '@Input({ isSignal: true }) $&')
        .replace(/(\w+) = viewChild\b/g, "@ViewChild('$1', { isSignal: true }) $&")
      const tsconfigRaw = { compilerOptions: { experimentalDecorators: true } }
      return transformSync(`import { Input, ViewChild } from '@angular/core'\n${marked}`, { loader: 'ts', tsconfigRaw })
        .code
    },
    mount: `import '@angular/compiler'
      import { createComponent } from '@angular/core'
      import { createApplication } from '@angular/platform-browser'
      const app = await createApplication()
      export function mount(component, hostElement, props) {
        const made = createComponent(component, { hostElement, environmentInjector: app.injector })
        const set = (props) => Object.entries(props).forEach(([name, value]) => made.setInput(name, value))
        set(props)
        app.attachView(made.hostView)
        return set
      }`,
    conversation: `import { Component, input } from '@angular/core'
      @Component({
        selector: 'app-conversation',
        template: '<p>{{ describe(chat().messages()) }}</p><button (click)="chat().sendMessage(question)">Ask</button>',
      })
      export default class Conversation { chat = input(); describe = describe; question = question }`,
  },
} satisfies Record<string, Framework>

export type FrameworkName = keyof typeof FRAMEWORKS

/** The guide that prints each sample for React, by the name of its component. */
const SAMPLES = {
  Board: 'frameworks',
  Cards: 'live-queries',
  Chat: 'ai-chat',
  Feed: 'pagination',
  Page: 'documents',
  Reply: 'ai-replies',
  Room: 'channels',
  SyncStatus: 'offline',
  Title: 'offline',
}

/** Returns the first code block after a text in a file. */
function blockAfter(path: string, text: string): string {
  const [, rest = ''] = readFileSync(new URL(path, import.meta.url), 'utf8').split(text)
  const code = /^```\w+\n(.*?)^```$/ms.exec(rest)?.[1]
  if (!code) throw new Error(`${path} has no code after ${text}`)
  return code
}

/** The manual has `Board` for every framework, and its other samples only for React. */
function sampleOf(framework: FrameworkName, name: string, guide: string): string {
  if (framework === 'React') return documented(`guides/${guide}.md`, `export function ${name}(`)
  if (name === 'Board') return blockAfter(`../../docs/guides/${guide}.md`, `<summary>${framework}<`)
  return blockAfter('fixtures/components.md', `## ${name} in ${framework}\n`)
}

/** Returns a framework's samples by name. */
export function samplesOf(framework: FrameworkName): Record<string, string> {
  return Object.fromEntries(Object.entries(SAMPLES).map(([name, guide]) => [name, sampleOf(framework, name, guide)]))
}

/** Bundles samples and the built package with `fixtures/samples.ts`. They can import `modules`. */
export async function bundleSamples(
  name: FrameworkName,
  samples: Record<string, string>,
  modules: Record<string, string> = {},
): Promise<string> {
  const { compile, mount, conversation } = FRAMEWORKS[name]
  const sources = new Map(Object.entries(modules))
  for (const [sample, code] of Object.entries(samples)) sources.set(`./${sample}`, await compile(code))
  sources.set('./mount', mount)
  sources.set('./Conversation', await compile(conversation))
  sources.set('./editor.js', documented('guides/documents.md', 'function mountEditor'))
  sources.set('./chat-app.js', `export { default as Conversation } from './Conversation'; export * from './samples.js'`)

  const resolveDir = fileURLToPath(new URL('fixtures', import.meta.url))
  const printed: Plugin = {
    name: 'printed',
    setup({ onResolve, onLoad }) {
      onResolve({ filter: /^\.\// }, ({ path, resolveDir: from }) =>
        from === resolveDir && sources.has(path) ? { path, namespace: 'printed' } : undefined,
      )
      onLoad({ filter: /./, namespace: 'printed' }, ({ path }) => ({
        contents: sources.get(path) as string,
        loader: 'ts',
        resolveDir,
      }))
    },
  }
  const loaders = Object.keys(samples).map((sample) => `${sample}: () => import('./${sample}')`)
  const contents = `import { start } from './samples.js'; import { mount } from './mount'; start(mount, { ${loaders} })`
  const { outputFiles } = await build({
    stdin: { contents, resolveDir },
    plugins: [printed],
    bundle: true,
    format: 'esm',
    write: false,
    // In development, frameworks warn of misuse.
    conditions: ['development'],
    define: {
      'process.env.NODE_ENV': '"development"',
      __VUE_OPTIONS_API__: 'false',
      __VUE_PROD_DEVTOOLS__: 'false',
      __VUE_PROD_HYDRATION_MISMATCH_DETAILS__: 'false',
    },
    tsconfigRaw: {}, // The package is imported by what it publishes.
  })
  return outputFiles[0]?.text ?? ''
}
