import { existsSync, readdirSync } from 'node:fs'
import { delimiter, join } from 'node:path'

function inPath(name: string): boolean {
  // Debian keeps servers in /usr/sbin, which is only in the PATH of root.
  const folders = [...(process.env.PATH ?? '').split(delimiter), '/usr/sbin']
  return folders.some((folder) => existsSync(join(folder, name)))
}

function hasPostgres(): boolean {
  const versions = '/usr/lib/postgresql'
  return existsSync(versions) && readdirSync(versions).some((name) => existsSync(join(versions, name, 'bin/initdb')))
}

/** The programs that the browser tests start, and the test files that need each. */
const PROGRAMS = [
  {
    name: 'Chromium',
    installed: Boolean(process.env.TIDEWIRE_CHROMIUM) || inPath('chromium') || inPath('google-chrome'),
    files: ['**/*'],
  },
  { name: 'sqlite3', installed: inPath('sqlite3'), files: ['**/*'] },
  {
    name: 'PostgreSQL',
    installed: hasPostgres(),
    files: [
      'ai-chat',
      'ai-chat-team',
      'ai-endings',
      'ai-storage',
      'documents',
      'documents-*',
      'durable-chat',
      'filter-bar',
      'guide-existing-app',
      'guide-live-endpoints',
      'guide-rules',
      'guide-schema-changes',
      'live-endpoints',
      'live-endpoints-drivers',
      'predictions',
      'quickstart',
      'readme',
      'recipes',
      'stack',
      'test-server',
      'tracker',
      'workspace',
    ],
  },
  {
    name: 'nginx',
    installed: inPath('nginx'),
    files: ['events', 'fallback', 'readme', 'sessions', 'stack', 'workspace'],
  },
  { name: 'php', installed: inPath('php'), files: ['dev', 'backend-languages'] },
  { name: 'composer', installed: inPath('composer'), files: ['guide-laravel'] },
  { name: 'Laravel', installed: existsSync('/usr/share/php/Illuminate/autoload.php'), files: ['guide-laravel'] },
  // Only a long run installs Rails.
  { name: 'Rails', installed: process.env.TIDEWIRE_TEST_LONG !== '1' || inPath('puma'), files: ['guide-rails'] },
  { name: 'python3', installed: inPath('python3'), files: ['dev', 'backend-languages'] },
  {
    name: 'micromamba',
    installed: inPath('micromamba'),
    files: ['django-admin', 'guide-django', 'live-endpoints-drivers'],
  },
  { name: 'curl', installed: inPath('curl'), files: ['dev'] },
]

/**
 * Lists and returns the test files that lack a program, or the program `only`. With CI=true that is
 * an error.
 */
export function filesWithoutTheirPrograms(only?: string): string[] {
  const excluded: string[] = []
  for (const { name, installed, files } of PROGRAMS) {
    if (installed || (only && name !== only)) continue
    if (process.env.CI === 'true') throw new Error(`${name} is not installed`)
    const patterns = files.map((file) => `e2e/${file}.test.ts`)
    console.log(`skipped: ${patterns.join(', ')}: ${name} is not installed`)
    excluded.push(...patterns)
  }
  return excluded
}
