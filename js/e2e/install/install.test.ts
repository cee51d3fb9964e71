import { execFileSync, spawn } from 'node:child_process'
import { cpSync, readdirSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build as esbuild } from 'esbuild'
import type { Browser } from 'playwright-core'
import { build as viteBuild } from 'vite'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { typeCheck } from '../../test/support/compiler.js'
import { matrix } from '../../test/support/settings.js'
import { allowSlowWorker, launch, troubles } from '../browser.js'
import { installLocked, unpackTidewire } from '../locked.js'
import { type DemoServer, freePort, until } from '../server.js'
import { Site } from '../tabs/site.js'
import { LONG, publish, startServer } from '../tabs/world.js'
import { Packages } from './packages.js'

declare const window: { readonly channel: { state: { getSnapshot(): { status: string } } }; readonly got: unknown[] } & Window

const APP = fileURLToPath(new URL('app', import.meta.url))
const MODULES = fileURLToPath(new URL('../../node_modules', import.meta.url))

let packages: Packages
beforeAll(async () => {
  packages = await Packages.pack()
})
afterAll(() => packages?.stop())

describe('the package tidewire in an empty project', () => {
  let project: string
  let browser: Browser
  let server: DemoServer
  beforeAll(async () => {
    project = packages.project()
    expect(await packages.run(project, 'npm', ['install', '--silent', 'tidewire'])).toMatchObject({ code: 0 })
    expect(readdirSync(join(project, 'node_modules')).filter((name) => !name.startsWith('.'))).toEqual(['tidewire'])
    cpSync(APP, project, { recursive: true })
    ;[browser, server] = await Promise.all([launch(), startServer()])
  })
  afterAll(async () => {
    await browser?.close()
    await server?.stop()
  })

  const manifest = () =>
    JSON.parse(readFileSync(join(project, 'node_modules/tidewire/package.json'), 'utf8')) as { exports: Record<string, unknown>; peerDependencies: Record<string, string> }
  const entries = () => Object.keys(manifest().exports).map((entry) => entry.replace('.', 'tidewire'))
  /** The optional peers, which an application that uses their entries has. */
  const peers = (...types: string[]) => {
    // Only the files behind the export condition of that name import react-native.
    const names = Object.keys(manifest().peerDependencies).filter((name) => name !== 'react-native')
    for (const name of [...names, ...types]) {
      const link = join(project, 'node_modules', name)
      if (name.startsWith('@')) execFileSync('mkdir', ['-p', join(link, '..')])
      symlinkSync(realpathSync(join(MODULES, name)), link)
      onTestFinished(() => rmSync(link))
    }
  }

  // Shows F35.
  it('is imported by each of its entries', async () => {
    peers()
    // The scripts of workers need a worker.
    const names = entries().filter((entry) => !/^tidewire\/(relay|worker|package\.json)$/.test(entry))
    expect(names.length).toBeGreaterThan(14)
    const script = `for (const name of ${JSON.stringify(names)}) if (Object.keys(await import(name)).length === 0) throw new Error(name)`
    expect(await packages.run(project, process.execPath, ['--input-type=module', '-e', script])).toEqual({ code: 0, stdout: '', stderr: '' })
  })

  // Shows F35.
  it.each(matrix([
    ['node16', 'node16'],
    ['nodenext', 'nodenext'],
    ['esnext', 'bundler'],
  ]))('type-checks with the module %s and the resolution %s', (module, moduleResolution) => {
    peers('@types/react')
    writeFileSync(join(project, 'entries.ts'), entries().filter((entry) => !entry.endsWith('.json')).map((entry) => `import type {} from '${entry}'\n`).join(''))
    const folder = realpathSync(project)
    const roots = ['types.ts', 'entries.ts'].map((file) => join(folder, file))
    const { checked, errors } = typeCheck({
      folder,
      compilerOptions: { module, moduleResolution, target: 'es2022', strict: true, noEmit: true, types: [] },
      files: new Map(roots.map((file) => [file, readFileSync(file, 'utf8')])),
      // Of the libraries, the package alone is checked.
      isChecked: (file) => file.startsWith(folder),
    })
    expect(checked.length).toBeGreaterThan(50)
    expect(errors).toBe('')
  })

  const built = {
    Vite: async (outDir: string) => {
      await viteBuild({ root: project, configFile: false, logLevel: 'warn', build: { outDir } })
    },
    webpack: async (path: string) => {
      const { default: webpack } = await import('webpack')
      await new Promise<void>((resolve, reject) => {
        webpack({ mode: 'production', context: project, entry: './main.js', output: { path, filename: 'main.js' } }, (error, stats) => {
          if (error || stats?.hasErrors() || stats?.hasWarnings()) reject(error ?? new Error(stats?.toString()))
          else resolve()
        })
      })
    },
    // It leaves new URL(…) as it is, so the application copies the worker's script.
    esbuild: async (outdir: string) => {
      await esbuild({ entryPoints: [join(project, 'main.js')], outdir, bundle: true, splitting: true, minify: true, format: 'esm', logLevel: 'warning' })
      cpSync(join(project, 'node_modules/tidewire/dist/relay.js'), join(outdir, 'relay.js'))
    },
  }
  it.each(matrix(Object.keys(built) as (keyof typeof built)[]))('built with %s, two pages share a connection and get what is published', async (bundler) => {
    const out = join(project, bundler)
    await built[bundler](out)
    const files = readdirSync(out, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile())
      .map((entry) => join(entry.parentPath, entry.name))
      .map((path): [string, string] => [`/${relative(out, path)}`, readFileSync(path, 'utf8')])
    const index = files.find(([path]) => path === '/index.html')?.[1] ?? readFileSync(join(APP, 'index.html'), 'utf8')
    const site = await Site.serve(server.url, [...files, ['/', index]])
    const context = await browser.newContext()
    await allowSlowWorker(context)
    onTestFinished(async () => {
      await context.close()
      site.stop()
    })
    const pages = [await context.newPage(), await context.newPage()]
    const wrong = pages.map(troubles)
    for (const page of pages) {
      await page.goto(site.url)
      await expect.poll(() => page.evaluate(() => window.channel?.state.getSnapshot().status), { timeout: 60_000 }).toBe('live')
    }
    await publish(server, [{ channel: 'log.installed', data: bundler }])
    for (const page of pages) await expect.poll(() => page.evaluate(() => window.got.at(-1))).toBe(bundler)
    expect(site.witness.connections).toHaveLength(1)
    expect(wrong).toEqual([[], []])
  })
})

// It installs Jest, with some 300 packages.
describe.runIf(LONG)('the package tidewire in Jest', () => {
  it('is imported where Jest runs modules', async () => {
    const project = packages.project()
    const [tarball] = readdirSync(packages.packed).filter((file) => /^tidewire-\d/.test(file))
    installLocked('jest', project)
    unpackTidewire(project, join(packages.packed, tarball ?? ''))
    writeFileSync(join(project, 'a.test.js'), "import { createClient } from 'tidewire'\ntest('a', () => expect(createClient({ url: '/v1/socket' }).channel('a').state.getSnapshot().status).toBe('idle'))\n")
    expect(await packages.run(project, process.execPath, ['--experimental-vm-modules', 'node_modules/jest/bin/jest.js'])).toMatchObject({ code: 0, stderr: expect.stringContaining('1 passed') })
  }, 300_000)
})

describe('the package @tidewire/cli', () => {
  const here = `${process.platform}-${process.arch}`
  const install = async (...args: string[]) => {
    const project = packages.project()
    expect(await packages.run(project, 'npm', ['install', '--silent', '@tidewire/cli', ...args])).toMatchObject({ code: 0 })
    return { project, tidewire: join(project, 'node_modules/.bin/tidewire') }
  }

  it.runIf(LONG)('needs no install script, and brings the program of this platform alone', async () => {
    const project = packages.project()
    const before = packages.registry.fetched.length
    const { code, stdout } = await packages.run(project, 'npx', ['--yes', '--ignore-scripts', '@tidewire/cli', 'version'])
    expect([code, stdout]).toEqual([0, execFileSync(join(project, '../../../tidewire'), ['version']).toString()])
    expect(packages.registry.fetched.slice(before).map((file) => file.replace(/-\d.*/, '')).sort()).toEqual(['tidewire-cli', `tidewire-cli-${here}`])
    expect(readdirSync(project)).toEqual(['package.json'])
  })

  // Shows F35.
  it('is started by npx as `tidewire dev`, and ended with it', async () => {
    const project = packages.project()
    const port = await freePort()
    const npx = packages.start(project, 'npx', ['--yes', '@tidewire/cli', 'dev', '--no-open', '--port', String(port)])
    await until('the start page', () => fetch(`http://localhost:${port}/`).then(({ ok }) => ok, () => false), 60_000)
    npx.kill('SIGTERM')
    await until('the end of the server', () => fetch(`http://localhost:${port}/`).then(() => false, () => true))
    expect(readdirSync(project)).toEqual(['package.json'])
  })

  it('passes on exit codes, signals and the end by a signal', async () => {
    const { project, tidewire } = await install()
    expect(await packages.run(project, tidewire, ['serve', '--no-such-flag'])).toMatchObject({ code: 2 })
    expect(await packages.run(project, tidewire, ['pub', 'a', '1', '--url', 'http://127.0.0.1:1', '--retry-for', '1ms'])).toMatchObject({ code: 3 })

    const serve = async () => {
      const child = spawn(tidewire, ['serve', '--addr', `127.0.0.1:${await freePort()}`], { cwd: project, stdio: ['ignore', 'pipe', 'pipe'] })
      let output = ''
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (data: Buffer) => (output += data.toString()))
      const says = (text: string) => until(`"${text}" in ${output}`, () => output.includes(text))
      const ended = new Promise((resolve) => child.once('exit', (code, signal) => resolve(code ?? signal)))
      await says('listening on')
      return { child, says, ended }
    }
    const calm = await serve()
    calm.child.kill('SIGHUP')
    await calm.says('configuration')
    calm.child.kill('SIGTERM')
    expect(await calm.ended).toBe(0)
    await calm.says('stopped')

    const killed = await serve()
    process.kill(Number(execFileSync('ps', ['-o', 'pid=', '--ppid', String(killed.child.pid)])), 'SIGKILL')
    expect(await killed.ended).toBe('SIGKILL')
  })

  it.runIf(LONG)('says what is missing when optional dependencies were left out', async () => {
    const { project, tidewire } = await install('--omit=optional')
    const { code, stderr } = await packages.run(project, tidewire, ['version'])
    expect([code, stderr]).toEqual([1, expect.stringMatching(new RegExp(`^tidewire: the package @tidewire/cli-${here} is missing.* npm install @tidewire/cli-${here}@\\d`))])
    const advice = /npm (install \S+)\n$/.exec(stderr)?.[1]?.split(' ') ?? []
    expect(await packages.run(project, 'npm', [...advice, '--silent'])).toMatchObject({ code: 0 })
    expect(await packages.run(project, tidewire, ['version'])).toMatchObject({ code: 0 })
  })

  it.runIf(LONG)('starts the program of Windows by its name there, and says which platforms have none', async () => {
    const { project, tidewire } = await install('--os=win32', '--cpu=x64')
    const on = (platform: string, arch: string) => {
      const preload = join(project, `${platform}.cjs`)
      writeFileSync(preload, `for (const [name, value] of Object.entries({ platform: '${platform}', arch: '${arch}' })) Object.defineProperty(process, name, { value })`)
      return packages.run(project, process.execPath, ['--require', preload, realpathSync(tidewire), 'pub', 'a', 'two words'])
    }
    expect(await on('win32', 'x64')).toEqual({ code: 0, stdout: 'for another platform: pub a two words\n', stderr: '' })
    expect(await on('freebsd', 'x64')).toMatchObject({ code: 1, stderr: expect.stringContaining('no program for freebsd on x64') })
  })
})
