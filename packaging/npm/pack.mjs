// Packs @tidewire/cli and the package of each platform: node pack.mjs FOLDER PLATFORM=PROGRAM …
// A platform is named as Node.js does, such as linux-x64. The version is that of the browser package.
import { execFileSync } from 'node:child_process'
import { chmodSync, copyFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'

const here = fileURLToPath(new URL('.', import.meta.url))
const { version, license, repository, homepage, bugs } = JSON.parse(readFileSync(join(here, '../../js/package.json'), 'utf8'))
const common = { version, license, repository: { ...repository, directory: 'packaging/npm' }, homepage, bugs }

const [folder, ...programs] = process.argv.slice(2)
const platforms = programs.map((argument) => {
  const [, os, cpu, program] = /^(\w+)-(\w+)=(.+)$/.exec(argument) ?? []
  if (!program) throw new Error(`${argument}: want PLATFORM=PROGRAM, such as linux-x64=dist/tidewire`)
  return { name: `@tidewire/cli-${os}-${cpu}`, os, cpu, program }
})
if (platforms.length === 0) throw new Error('want a folder, and a program for each platform')
mkdirSync(folder, { recursive: true })

/** Packs a package of files, by their name in it and their source. */
function pack(manifest, files) {
  const source = mkdtempSync(join(tmpdir(), 'tidewire-npm-'))
  try {
    writeFileSync(join(source, 'package.json'), `${JSON.stringify({ ...manifest, ...common }, null, 2)}\n`)
    for (const [name, from] of Object.entries({ LICENSE: join(here, '../../LICENSE'), ...files })) {
      mkdirSync(join(source, name, '..'), { recursive: true })
      copyFileSync(from, join(source, name))
      chmodSync(join(source, name), /^bin\/|^tidewire\.js$/.test(name) ? 0o755 : 0o644)
    }
    execFileSync('npm', ['pack', '--silent', '--pack-destination', resolve(folder)], { cwd: source, stdio: ['ignore', 'inherit', 'inherit'] })
  } finally {
    rmSync(source, { recursive: true, force: true })
  }
}

for (const { name, os, cpu, program } of platforms) {
  pack(
    {
      name,
      description: `The program Tidewire for ${os} on ${cpu}. Install @tidewire/cli.`,
      os: [os],
      cpu: [cpu],
      // Yarn then keeps it as a file that can be started.
      preferUnplugged: true,
    },
    { [`bin/tidewire${os === 'win32' ? '.exe' : ''}`]: program },
  )
}
pack(
  {
    name: '@tidewire/cli',
    description: 'The program Tidewire, a realtime data server.',
    bin: { tidewire: 'tidewire.js' },
    engines: { node: '>=26' },
    optionalDependencies: Object.fromEntries(platforms.map(({ name }) => [name, version])),
  },
  { 'tidewire.js': join(here, 'tidewire.js'), 'README.md': join(here, 'README.md') },
)
