import { execFileSync } from 'node:child_process'
import { readFileSync, symlinkSync } from 'node:fs'
import { delimiter, dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, inject, it } from 'vitest'
import { unpackTidewire } from './locked.js'
import { joinConfigs } from './printed.js'
import { project } from './project.js'
import { documented } from './site.js'
import { pack } from './starter.js'

it('the guide passes as printed, in Vitest with the packed package', () => {
  const root = project({
    'schema.sql': documented('guides/tutorial.md', 'CREATE TABLE'),
    'tidewire.yaml': joinConfigs(
      ...['env_file', 'mutations:', 'IN VISIBLE', 'channels:'].map((step) => documented('guides/tutorial.md', step)),
    ),
    'rules.test.ts': documented('guides/testing.md', 'startTestServer'),
    'src/teams.gen.ts': readFileSync(
      new URL('../../internal/cli/testdata/tutorial.gen.ts.txt', import.meta.url),
      'utf8',
    ),
  })
  unpackTidewire(root, pack())
  const vitest = fileURLToPath(new URL('../node_modules/vitest', import.meta.url))
  symlinkSync(vitest, join(root, 'node_modules/vitest'))
  const env = { PATH: dirname(inject('binary')) + delimiter + process.env.PATH, NO_COLOR: '1' }
  const output = execFileSync('node', [join(vitest, 'vitest.mjs'), 'run'], { cwd: root, env, encoding: 'utf8' })
  expect(output).toContain('2 passed')
})
