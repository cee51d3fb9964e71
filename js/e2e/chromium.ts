import { existsSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { type BrowserServer, chromium } from 'playwright-core'

/**
 * The flags of every Chromium that tests start. Names in `.test` and `.example.com` resolve to the
 * loopback and other names to nothing, so neither a page nor the browser reaches another machine.
 */
export const CHROMIUM_FLAGS = [
  '--no-sandbox',
  '--disable-gpu',
  '--disable-dev-shm-usage',
  '--host-resolver-rules=MAP *.test 127.0.0.1, MAP *.example.com 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1',
]

function findProgram(name: string): string | undefined {
  const folders = (process.env.PATH ?? '').split(delimiter)
  return folders.map((folder) => join(folder, name)).find((path) => existsSync(path))
}

/** The Chromium of TIDEWIRE_CHROMIUM, or one in the PATH. */
export function chromiumPath(): string {
  const path = process.env.TIDEWIRE_CHROMIUM || findProgram('chromium') || findProgram('google-chrome')
  if (!path) throw new Error('no Chromium: install chromium, or set TIDEWIRE_CHROMIUM to its path')
  return path
}

/**
 * The headless shell, which opens a page with about a third of the CPU time, or else the full
 * browser. Long runs and benchmarks always get the full browser, which is what users have.
 */
export function lightChromiumPath(): string {
  const { TIDEWIRE_CHROMIUM, TIDEWIRE_TEST_LONG, TIDEWIRE_TEST_SPEED } = process.env
  if (TIDEWIRE_CHROMIUM || TIDEWIRE_TEST_LONG === '1' || TIDEWIRE_TEST_SPEED === '1') return chromiumPath()
  return findProgram('chromium-headless-shell') ?? chromiumPath()
}

/** Starts the Chromium that the test files share. */
export function startSharedChromium(): Promise<BrowserServer> {
  return chromium.launchServer({ executablePath: lightChromiumPath(), args: CHROMIUM_FLAGS, host: '127.0.0.1' })
}
