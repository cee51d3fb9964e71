import { execFileSync } from 'node:child_process'
import { copyFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, inject, it } from 'vitest'
import { LONG } from '../../test/support/settings.js'
import { installApplication } from '../locked.js'
import { copyStarter } from './metro.js'

// The build also checks the types of the starter and of the guide's code.
it.runIf(LONG)('expo export builds the starter for Android and iOS', () => {
  const cwd = join(inject('folder'), 'expo')
  copyStarter(cwd)
  copyFileSync(join(inject('nativeProject'), 'guide.ts'), join(cwd, 'guide.ts'))
  execFileSync('sqlite3', ['todos.db', '.read todos.sql'], { cwd })
  execFileSync(inject('binary'), ['types', '--local', '--check', 'tidewire.gen.ts'], { cwd })
  installApplication(cwd, inject('tarball'))
  const settings = { NODE_ENV: 'production', EXPO_OFFLINE: '1', EXPO_NO_TELEMETRY: '1', TMPDIR: inject('folder') }
  execFileSync('npm', ['run', 'build'], { cwd, env: { ...process.env, ...settings }, stdio: 'inherit' })

  const { fileMetadata } = JSON.parse(readFileSync(join(cwd, 'dist/metadata.json'), 'utf8'))
  for (const platform of ['android', 'ios']) {
    const { bundle } = fileMetadata[platform]
    expect(bundle).toMatch(/\.hbc$/)
    // Only the native build has this error.
    expect(readFileSync(join(cwd, 'dist', bundle)).includes('would lose queued writes')).toBe(true)
  }
})
