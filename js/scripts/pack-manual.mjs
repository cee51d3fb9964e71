// Puts the manual into the package: below dist/manual, with llms.txt and SKILL.md at the top.
import { rmSync } from 'node:fs'
import { collect, INDEX, listedPages, mapLinks, writeAll } from './manual.mjs'

const FOLDER = 'dist/manual'

const files = collect(listedPages())
rmSync(FOLDER, { recursive: true, force: true })
writeAll(FOLDER, files)
const atTheTop = (page) => mapLinks(page, files.get(page), (path, anchor) => `${FOLDER}/${path}${anchor}`)
writeAll('.', Object.entries({ [INDEX]: atTheTop(INDEX), 'SKILL.md': atTheTop('docs/SKILL.md') }))
