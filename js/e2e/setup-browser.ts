import type { TestProject } from 'vitest/node'
import { startSharedChromium } from './chromium.js'

declare module 'vitest' {
  export interface ProvidedContext {
    /** The WebSocket address of the shared Chromium. */
    browser: string
  }
}

/** Starts the browser that all files share. */
export async function setup(project: TestProject): Promise<() => Promise<void>> {
  const browser = await startSharedChromium()
  project.provide('browser', browser.wsEndpoint())
  return () => browser.close()
}
