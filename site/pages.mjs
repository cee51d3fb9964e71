// Turns the repository's Markdown into the sources of the site.
import { rmSync } from 'node:fs'
import { posix } from 'node:path'
import { collect, listedPages, mapLinks, writeAll } from '../js/scripts/manual.mjs'

const HOME = 'README.md'

// On GitHub, the variants for frameworks are a row of collapsible sections.
const VARIANT = /<details name="framework"(?: open)?><summary>(.+?)<\/summary>\n([\s\S]*?)\n<\/details>\n/g
const VARIANTS = new RegExp(`(?:${VARIANT.source})+`, 'g')

const withTabs = (text) =>
  text.replace(VARIANTS, (group) => `:::tabs key:framework\n${group.replace(VARIANT, '== $1\n$2\n')}:::\n`)

/** The generator has no task lists, and would print their brackets. */
const withPlainLists = (text) => text.replace(/^- \[ \] /gm, '- ')

/** The pages of the site beyond those of the index: what they link to, except folders' READMEs. */
const isOnSite = (path) => /^(docs\/.*|spec\/.*|[A-Z]+)\.md$/.test(path)

const sourceOf = (path) => (path === HOME ? 'index.md' : path)

/** Writes the sources to a folder, and returns the files that the site also serves as they are. */
export function writePages(folder) {
  const files = collect([HOME, ...listedPages()], isOnSite)
  const sources = [...files].map(([path, content]) => {
    if (!path.endsWith('.md')) return [path, content]
    // The generator takes an image's path for a package unless it begins with a dot.
    const relink = (target, anchor) => `./${posix.relative(posix.dirname(path), sourceOf(target))}${anchor}`
    return [sourceOf(path), withTabs(withPlainLists(mapLinks(path, content, relink)))]
  })
  rmSync(folder, { recursive: true, force: true })
  writeAll(folder, sources)
  return files
}
