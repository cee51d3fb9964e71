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
 * Starts the Chromium that the test files share. The headless shell is preferred, because it opens
 * a page with about a third of the CPU time. A long run uses the full browser, as users do.
 */
export function startSharedChromium(): Promise<BrowserServer> {
  const needsFullBrowser =
    process.env.TIDEWIRE_CHROMIUM || process.env.TIDEWIRE_TEST_LONG === '1' || process.env.TIDEWIRE_TEST_SPEED === '1'
  const shell = needsFullBrowser ? undefined : findProgram('chromium-headless-shell')
  return chromium.launchServer({ executablePath: shell ?? chromiumPath(), args: CHROMIUM_FLAGS, host: '127.0.0.1' })
}
