import { execFileSync } from 'node:child_process'
import { mkdtempSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { inject } from 'vitest'
import { startTestServer } from '../src/testing/node.js'

/** Starts a server, and writes the definitions that `tidewire types --local` generates for it. */
export async function startGeneratedApp(schema: string, yaml: string, postgres?: string) {
  const folder = mkdtempSync(join(inject('folder'), 'generated-'))
  const file = (name: string, text: string | Buffer) => {
    writeFileSync(join(folder, name), text)
    return join(folder, name)
  }
  const config = file('tidewire.yaml', `database: \${DATABASE:-sqlite:unused.db}\nauth: {anonymous: true}\n${yaml}`)
  const app = await startTestServer({ binary: inject('binary'), config, setup: file('schema.sql', schema), postgres })
  const env = { ...process.env, DATABASE: app.databaseUrl }
  const types = execFileSync(inject('binary'), ['types', '--local', '-c', config], { env })
  return { app, file, definitions: file('generated.ts', types) }
}
