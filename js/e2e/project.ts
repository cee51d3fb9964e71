import { mkdirSync, mkdtempSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { inject } from 'vitest'

/** Writes files, given by their paths, into a new folder, and returns the folder. */
export function project(files: Readonly<Record<string, string>>): string {
  const root = mkdtempSync(join(inject('folder'), 'kit-'))
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true })
    writeFileSync(join(root, name), text)
  }
  return root
}
