// Turns the repository's Markdown into the sources of the site.
import { rmSync } from 'node:fs'
import { posix } from 'node:path'
import { collect, listedPages, mapLinks, read, writeAll } from '../js/scripts/manual.mjs'

const HOME = 'site/home.md'

// On GitHub, the variants for frameworks are a row of collapsible sections.
const VARIANT = /<details name="framework"(?: open)?><summary>(.+?)<\/summary>\n([\s\S]*?)\n<\/details>\n/g
const VARIANTS = new RegExp(`(?:${VARIANT.source})+`, 'g')

const withTabs = (text) =>
  text.replace(VARIANTS, (group) => `:::tabs key:framework\n${group.replace(VARIANT, '== $1\n$2\n')}:::\n`)

/** The generator has no task lists, and would print their brackets. */
const withPlainLists = (text) => text.replace(/^- \[ \] /gm, '- ')

/** The site also has the pages that are only linked, except those of spec and other folders. */
const isOnSite = (path) => /^(docs\/.*|[A-Z]+)\.md$/.test(path)

const sourceOf = (path) => (path === HOME ? 'index.md' : path)

/** Writes the sources to a folder, and returns the files that the site also serves as they are. */
export function writePages(folder) {
  const files = collect([HOME, 'README.md', ...listedPages()], isOnSite)
  const sources = [...files].map(([path, content]) => {
    if (!path.endsWith('.md')) return [path, content]
    // The generator takes an image's path for a package unless it begins with a dot.
    const relink = (target, anchor) => `./${posix.relative(posix.dirname(sourceOf(path)), sourceOf(target))}${anchor}`
    return [sourceOf(path), withTabs(withPlainLists(mapLinks(path, content, relink)))]
  })
  rmSync(folder, { recursive: true, force: true })
  writeAll(folder, sources)
  return files
}

/** Returns a redirect for each page that has been merged into another, by its file on the site. */
export function redirects(base) {
  const asHtml = (path) => path.replace('.md', '.html')
  return Object.entries(JSON.parse(read('site/moved.json'))).map(([from, to]) => {
    const url = base + asHtml(to)
    const head = `<!doctype html><title>Moved</title><meta http-equiv="refresh" content="0; url=${url}">`
    return [asHtml(from), `${head}<a href="${url}">This page has moved.</a>\n`]
  })
}
