import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { expect, inject, it } from 'vitest'

const installed = inject('packedPackage')
const read = (file: string) => readFileSync(file, 'utf8')
const withoutBlocks = (text: string) => text.replace(/^ *```[\s\S]*?^ *```$/gm, '')

function relativeLinks(file: string): string[] {
  const prose = withoutBlocks(read(file)).replace(/`[^`]*`/g, '')
  const links = Array.from(prose.matchAll(/(?:\]\(|src=")([^\s)"]+)/g), ([, link = '']) => link)
  return links.filter((link) => !link.includes(':'))
}

function hasAnchor(file: string, anchor: string): boolean {
  const headings = Array.from(withoutBlocks(read(file)).matchAll(/^#+ (.+)$/gm), ([, text = '']) => text.toLowerCase())
  const slugs = headings.map((text) => text.replace(/[^\p{L}\p{N} _-]/gu, '').replaceAll(' ', '-'))
  // A repeated heading gets a number.
  return slugs.includes(anchor) || slugs.includes(anchor.replace(/-\d$/, ''))
}

it('every relative link in the package leads to a file and a heading in it', () => {
  const all = readdirSync(installed, { recursive: true, encoding: 'utf8' })
  const broken: string[] = []
  for (const page of all.filter((name) => /\.(md|txt)$/.test(name)).map((name) => join(installed, name))) {
    for (const link of relativeLinks(page)) {
      const [path, anchor] = link.split('#')
      const target = path ? join(dirname(page), path) : page
      const isInside = !relative(installed, target).startsWith('..') && existsSync(target)
      if (!isInside || (anchor && !hasAnchor(target, anchor))) broken.push(`${relative(installed, page)}: ${link}`)
    }
  }
  expect(broken).toEqual([])
})

it('its llms.txt lists every guide, and their code is unchanged', () => {
  const guides = new URL('../../../docs/guides/', import.meta.url)
  const listed = relativeLinks(join(installed, 'llms.txt'))
  const blocks = (text: string) => text.match(/^```[\s\S]*?^```$/gm)
  for (const name of readdirSync(guides)) {
    const path = `dist/manual/docs/guides/${name}`
    expect(listed).toContain(path)
    expect(blocks(read(join(installed, path)))).toEqual(blocks(readFileSync(new URL(name, guides), 'utf8')))
  }
})

it('its SKILL.md names itself, and links into the packed manual', () => {
  const skill = join(installed, 'SKILL.md')
  expect(read(skill)).toMatch(/^---\nname: tidewire\ndescription: /)
  expect(relativeLinks(skill)).toContain('dist/manual/docs/guides/security.md')
})

it('its security guide leads to the specification of access inside the package', () => {
  expect(relativeLinks(join(installed, 'dist/manual/docs/guides/security.md'))).toContain('../../spec/access.md')
})
