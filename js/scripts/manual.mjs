// The manual outside the repository: in the npm package, and on the site. llms.txt lists its pages.
// Files keep their paths, so links among them stay as they are. Other links go to the repository.
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'

const ROOT = fileURLToPath(new URL('../..', import.meta.url))
export const INDEX = 'llms.txt'

export const read = (path) => readFileSync(join(ROOT, path), 'utf8')
export const repository = JSON.parse(read('js/package.json')).homepage

// Code comes first, so that what looks like a link inside it is passed over.
const CODE_OR_LINK = /^ *```[\s\S]*?^ *```$|`[^`]*`|(\]\(|(?:src|href)="|^\[[^\]]+\]: +)([^\s)"]+)/gm
const DATA_FILE = /\.(png|json|yaml)$/

/** Returns the sections of the index, each with the titles and paths of its pages. */
export function sections() {
  const [, ...parts] = read(INDEX).split(/^## /m)
  return parts.map((part) => ({
    title: part.split('\n', 1)[0],
    pages: Array.from(part.matchAll(/^- \[(.+?)\]\((.+?)\)/gm), ([, title, path]) => ({ title, path })),
  }))
}

/**
 * Calls `replace` with the path from the root and the `#anchor` of each relative link to another
 * file. If it returns a text, that becomes the link.
 */
export function mapLinks(page, text, replace) {
  return text.replace(CODE_OR_LINK, (whole, before, link) => {
    if (!link || link.includes(':') || link.startsWith('#')) return whole
    const [, file, anchor] = /^([^#]*)(.*)$/.exec(link)
    return before + (replace(posix.join(posix.dirname(page), file), anchor) ?? link)
  })
}

/**
 * Returns the contents of some pages by path, with the data files that they link to, and the linked
 * pages that `includes` accepts. It throws for a link to a missing file.
 */
export function collect(pages, includes = () => false) {
  const wanted = new Set(pages)
  const files = new Map()
  // A set's iterator also visits what is added meanwhile.
  for (const path of wanted) {
    if (DATA_FILE.test(path)) {
      files.set(path, readFileSync(join(ROOT, path)))
      continue
    }
    const text = mapLinks(path, read(path), (target, anchor) => {
      if (!existsSync(join(ROOT, target))) throw new Error(`${path} links to ${target}, which does not exist`)
      if (DATA_FILE.test(target) || includes(target)) wanted.add(target)
      return wanted.has(target) ? undefined : `${repository}/blob/main/${target}${anchor}`
    })
    files.set(path, text)
  }
  return files
}

/** The index and the pages that it lists. */
export const listedPages = () => [INDEX, ...sections().flatMap(({ pages }) => pages.map(({ path }) => path))]

export function writeAll(folder, files) {
  for (const [path, content] of files) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), content)
  }
}
