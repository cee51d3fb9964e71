// Puts the manual into the package: its files go below dist/manual, and llms.txt at the top.
import { rmSync } from 'node:fs'
import { collect, INDEX, listedPages, mapLinks, writeAll } from './manual.mjs'

const FOLDER = 'dist/manual'

const files = collect(listedPages())
rmSync(FOLDER, { recursive: true, force: true })
writeAll(FOLDER, files)
writeAll('.', [[INDEX, mapLinks(INDEX, files.get(INDEX), (path, anchor) => `${FOLDER}/${path}${anchor}`)]])
