// Makes a release bundle of the packed package, the Expo starter and the guide's code.
import { execFileSync } from 'node:child_process'
import { cpSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { TestProject } from 'vitest/node'
import { installLocked, unpackTidewire } from '../locked.js'

declare module 'vitest' {
  export interface ProvidedContext {
    /** The folder of the React Native project, with `bundle.js` and `guide.ts`. */
    nativeProject: string
    tarball: string
  }
}

const JS = fileURLToPath(new URL('../..', import.meta.url))
export const STARTER = join(JS, '../examples/starters/expo')

/** Copies the starter, without what a local run has left in it. */
export function copyStarter(folder: string): void {
  cpSync(STARTER, folder, {
    recursive: true,
    filter: (file) => !/\/(node_modules|dist|\.expo|todos\.db.*)$/.test(file),
  })
}

/** Returns the bundle's first module, which lets a test load each of the others by its name. */
function indexModule(): string {
  const { exports } = JSON.parse(readFileSync(join(JS, 'package.json'), 'utf8'))
  const entries = Object.keys(exports).filter((path) => exports[path]['react-native'])
  const names = [
    ...entries.map((path) => posix.join('tidewire', path)),
    'react',
    'react-test-renderer',
    './starter/App',
    './guide',
  ]
  const loaders = names.map((name) => `'${name}': () => require('${name}')`)
  return `require('./globals')\nglobalThis.modules = { ${loaders.join(', ')} }`
}

export function setup(project: TestProject): void {
  const folder = join(project.getProvidedContext().folder, 'native')
  installLocked('react-native', folder, '--prefer-offline')
  const flags = ['--silent', '--ignore-scripts', '--pack-destination', folder]
  const tarball = join(folder, execFileSync('npm', ['pack', ...flags], { cwd: JS, encoding: 'utf8' }).trim())
  unpackTidewire(folder, tarball)

  copyStarter(join(folder, 'starter'))
  const guide = readFileSync(join(JS, '../docs/guides/react-native.md'), 'utf8')
  const code = /^```ts\n(.*?)^```$/ms.exec(guide)?.[1] ?? ''
  writeFileSync(join(folder, 'guide.ts'), code.replace(/'https:.*?'/, 'String(process.env.EXPO_PUBLIC_TIDEWIRE_URL)'))
  writeFileSync(join(folder, 'index.js'), indexModule())
  writeFileSync(join(folder, '.babelrc'), '{ "presets": ["module:@react-native/babel-preset"] }')
  mkdirSync(join(folder, 'provided'))
  for (const name of ['react-native', 'async-storage', 'expo-secure-store', 'NativeBlobModule']) {
    writeFileSync(join(folder, `provided/${name}.js`), `module.exports = globalThis.provided['${name}']`)
  }

  // A release build for Hermes is not minified.
  const build = 'build index.js --out bundle.js --platform android --no-dev --no-minify'.split(' ')
  const env = { ...process.env, NODE_ENV: 'production' }
  execFileSync('node_modules/.bin/metro', build, { cwd: folder, env, stdio: 'pipe' })
  project.provide('nativeProject', folder)
  project.provide('tarball', tarball)
}
