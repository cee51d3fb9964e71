// Checks the built site. The generator finds links to missing pages, but not to missing headings.
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'

const ORIGIN = 'http://site.invalid'

/** Returns a line for each broken link, and for each resource that comes from another host. */
export function problemsOf(folder, base) {
  const names = readdirSync(folder, { recursive: true }).filter((name) => name.endsWith('.html'))
  const pages = new Map(names.map((name) => [join(folder, name), readFileSync(join(folder, name), 'utf8')]))
  const problems = []
  for (const name of names) {
    for (const [, tag, link] of pages.get(join(folder, name)).matchAll(/<(\w+) [^>]*?\b(?:href|src)="([^"]*)"/g)) {
      const url = new URL(link, ORIGIN + base + name)
      if (url.origin !== ORIGIN) {
        if (tag !== 'a' && url.protocol !== 'data:') problems.push(`${name} loads ${link} from another host`)
        continue
      }
      const file = join(folder, decodeURIComponent(url.pathname.replace(/\/$/, '/index.html').slice(base.length)))
      const id = decodeURIComponent(url.hash.slice(1))
      if (!existsSync(file)) problems.push(`${name} links to ${link}, which does not exist`)
      else if (id && !pages.get(file)?.includes(` id="${id}"`)) problems.push(`${name}: no heading for ${link}`)
    }
  }
  return problems
}
