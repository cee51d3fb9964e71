import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import type { Plugin } from 'vitest/config'
import { unpackTidewire } from '../../e2e/locked.js'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
const SOURCES = join(ROOT, 'src/')
// The fake server computes checksums with this module. It shares no state with the client.
const CHECKSUM = join(SOURCES, 'util/checksum.ts')

declare module 'vitest' {
  export interface ProvidedContext {
    /** The folder of the installed package. */
    packedPackage: string
  }
}

interface Manifest {
  readonly exports: Readonly<Record<string, string | { readonly types: string; readonly default: string }>>
}

/** Installs the packed package in a folder. Returns the file of each entry by its source file. */
function install(folder: string): Map<string, string> {
  const flags = ['--silent', '--ignore-scripts', '--pack-destination', folder]
  const tarball = execFileSync('npm', ['pack', ...flags], { cwd: ROOT, encoding: 'utf8' }).trim()
  unpackTidewire(folder, join(folder, tarball))

  return builtEntries(join(folder, 'node_modules/tidewire'))
}

/** Returns the file of each entry of the package in a folder, by its source file. */
export function builtEntries(installed: string): Map<string, string> {
  const manifest = JSON.parse(readFileSync(join(installed, 'package.json'), 'utf8')) as Manifest
  const entries = new Map<string, string>()
  for (const entry of Object.values(manifest.exports)) {
    if (typeof entry === 'string') continue
    // The declarations have the layout of the sources.
    const source = entry.types.replace('./dist/', SOURCES).replace(/\.d\.ts$/, '.ts')
    entries.set(source, join(installed, entry.default))
  }
  return entries
}

/**
 * Gives a test that imports an entry of `src` the same entry of the packed tarball. Importing any
 * other source file is an error, so a test cannot fall back to code that is not shipped.
 */
export function packedPackage(): Plugin {
  let entries = new Map<string, string>()
  return {
    name: 'packed-package',
    enforce: 'pre',
    configureVitest({ vitest }) {
      // Below node_modules the package finds the frameworks that the tests use.
      const cache = join(ROOT, 'node_modules/.cache')
      mkdirSync(cache, { recursive: true })
      const folder = mkdtempSync(join(cache, 'packed-'))
      vitest.onClose(() => rmSync(folder, { recursive: true, force: true }))
      entries = install(folder)
      vitest.provide('packedPackage', join(folder, 'node_modules/tidewire'))
    },
    async resolveId(name, importer) {
      if (!name.startsWith('.')) return undefined
      const resolved = await this.resolve(name, importer)
      if (!resolved?.id.startsWith(SOURCES) || resolved.id === CHECKSUM) return resolved
      const [source = '', query] = resolved.id.split('?')
      const packed = entries.get(source)
      if (!packed) throw new Error(`${importer} imports ${source}, which is not an entry of the package`)
      return query ? `${packed}?${query}` : packed
    },
    // Vite's own loader would follow the source maps, and warn that `src` is not in the tarball.
    load(id) {
      const [file = ''] = id.split('?')
      return file.includes('/node_modules/tidewire/dist/') ? readFileSync(file, 'utf8') : undefined
    },
  }
}
