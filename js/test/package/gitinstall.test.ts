import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { expect, it, onTestFinished } from 'vitest'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url))
const INSTALL_TIMEOUT_MS = 20 * 60_000

async function run(cwd: string, program: string, ...args: string[]): Promise<string> {
  const { stdout } = await promisify(execFile)(program, args, { cwd })
  return stdout
}

function temporaryFolder(): string {
  const folder = fs.mkdtempSync(join(tmpdir(), 'tidewire-git-'))
  onTestFinished(() => fs.rmSync(folder, { recursive: true, force: true }))
  return folder
}

/** Commits the working tree to a new repository, so that uncommitted changes are tested too. */
async function copyRepository(): Promise<string> {
  const copy = temporaryFolder()
  const files = await run(ROOT, 'git', 'ls-files', '-coz', '--exclude-standard')
  for (const file of files.split('\0')) {
    if (file && fs.existsSync(join(ROOT, file))) fs.cpSync(join(ROOT, file), join(copy, file))
  }
  await run(copy, 'git', 'init')
  await run(copy, 'git', 'add', '--all')
  const settings = ['user.name=test', 'user.email=test@example.com', 'commit.gpgsign=false']
  await run(copy, 'git', ...settings.flatMap((setting) => ['-c', setting]), 'commit', '--quiet', '--message=Test')
  return copy
}

/** Installs the package into an empty application, and returns the application's folder. */
async function install(source: string): Promise<string> {
  const app = temporaryFolder()
  fs.writeFileSync(join(app, 'package.json'), '{"private": true}')
  await run(app, 'npm', 'install', '--no-audit', '--no-fund', source)
  return app
}

/** Returns a hash of each file that an application has installed, by its path. */
function installedFiles(app: string): Record<string, string> {
  const modules = join(app, 'node_modules')
  const hashes: Record<string, string> = {}
  for (const file of fs.readdirSync(modules, { recursive: true, encoding: 'utf8' })) {
    const path = join(modules, file)
    if (file === '.package-lock.json' || fs.statSync(path).isDirectory()) continue
    hashes[file] = createHash('sha256').update(fs.readFileSync(path)).digest('hex')
  }
  return hashes
}

// npm resolves dependencies from the root package.json, before the prepare script replaces it.
// The peers are all optional and are left out: Biome would apply their rules to every folder.
it('the root package.json has the name, version and dependencies of the package', () => {
  const read = (file: string) => JSON.parse(fs.readFileSync(join(ROOT, file), 'utf8'))
  const root = read('package.json')
  const client = read('js/package.json')
  for (const key of ['name', 'version', 'engines', 'dependencies']) {
    expect(root[key], key).toEqual(client[key])
  }
  for (const peer of Object.keys(client.peerDependencies)) {
    expect(client.peerDependenciesMeta[peer], peer).toEqual({ optional: true })
  }
})

it("the prepare script refuses to overwrite a checkout outside npm's cache", async () => {
  const checkout = temporaryFolder()
  const script = 'js/scripts/prepare-git.mjs'
  fs.cpSync(join(ROOT, script), join(checkout, script))
  await expect(run(checkout, process.execPath, script)).rejects.toThrow('The client is in js')
})

it.runIf(process.env.TIDEWIRE_TEST_LONG === '1')(
  'a git URL installs the same files as the tarball',
  async () => {
    const repository = await copyRepository()
    const fromGit = await install(`git+${pathToFileURL(repository)}`)

    const js = join(repository, 'js')
    fs.symlinkSync(join(ROOT, 'js/node_modules'), join(js, 'node_modules'))
    const tarball = await run(js, 'npm', 'pack', '--silent')
    const fromTarball = await install(join(js, tarball.trim()))

    expect(installedFiles(fromGit)).toEqual(installedFiles(fromTarball))
    const program = "import { createClient } from 'tidewire'; console.log(typeof createClient)"
    expect(await run(fromGit, process.execPath, '--input-type=module', '--eval', program)).toBe('function\n')
  },
  INSTALL_TIMEOUT_MS,
)
