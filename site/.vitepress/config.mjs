import { fileURLToPath } from 'node:url'
import { slug } from 'github-slugger'
import { defineConfig } from 'vitepress'
import { tabsMarkdownPlugin } from 'vitepress-plugin-tabs'
import { INDEX, read, repository, sections, writeAll } from '../../js/scripts/manual.mjs'
import { problemsOf } from '../check.mjs'
import { redirects, writePages } from '../pages.mjs'

const base = process.env.SITE_BASE ?? '/'
const served = writePages(fileURLToPath(new URL('../.pages', import.meta.url)))
const icon = `data:image/svg+xml,${encodeURIComponent(read('internal/server/console/web/icon.svg'))}`
const summary = read(INDEX).match(/^> .*/gm)

const sidebar = sections().map(({ title, pages }, i) => ({
  text: title,
  collapsed: i > 0,
  items: pages.map(({ title, path }) => ({ text: title.replaceAll('`', ''), link: `/${path}` })),
}))

/** Keeps Vue from evaluating {{ }} in code that has no fence. */
function literalCode(md) {
  for (const kind of ['code_inline', 'code_block']) {
    const render = md.renderer.rules[kind]
    md.renderer.rules[kind] = (...args) => render(...args).replace('<code', '<code v-pre')
  }
}

/** Passes each Mermaid block to the component that draws it. */
function diagrams(md) {
  const render = md.renderer.rules.fence
  md.renderer.rules.fence = (tokens, i, ...rest) => {
    if (tokens[i].info !== 'mermaid') return render(tokens, i, ...rest)
    return `<Diagram source="${md.utils.escapeHtml(tokens[i].content)}" />`
  }
}

/** Tells the style which cells have a long text, and the heading of each cell's column. */
function describeCells(md) {
  md.core.ruler.push('describe-cells', ({ tokens }) => {
    let headings = []
    let column = 0
    for (const [i, token] of tokens.entries()) {
      const text = tokens[i + 1]?.children?.map((child) => child.content).join('')
      if (token.type === 'table_open') headings = []
      if (token.type === 'th_open') headings.push(text)
      if (token.type === 'tr_open') column = 0
      if (token.type !== 'td_open') continue
      token.attrSet('data-heading', headings[column])
      if (text.length > 40) token.attrJoin('class', 'long')
      column += 1
    }
  })
}

export default defineConfig({
  title: 'Tidewire',
  description: summary.map((line) => line.slice(2)).join(' '),
  base,
  srcDir: '.pages',
  outDir: 'dist',
  head: [['link', { rel: 'icon', href: icon }]],
  markdown: {
    // The Markdown is GitHub's: it has that site's anchors, and braces mean nothing.
    anchor: { slugify: slug },
    attrs: { disable: true },
    config: (md) => md.use(tabsMarkdownPlugin).use(literalCode).use(describeCells).use(diagrams),
  },
  themeConfig: {
    logo: { src: icon, alt: '' },
    nav: [
      { text: 'Manual', link: '/docs/README' },
      { text: 'Source', link: repository },
    ],
    sidebar,
    outline: [2, 3],
    notFound: { quote: 'The page may have moved. Try the search.' },
    search: { provider: 'local', options: { detailedView: true } },
  },
  // The size is that of the search index, which is loaded on demand.
  vite: { build: { chunkSizeWarningLimit: 2000 } },
  buildEnd({ outDir }) {
    writeAll(outDir, served)
    writeAll(outDir, redirects(base))
    const problems = problemsOf(outDir, base)
    if (problems.length) throw new Error(problems.join('\n'))
  },
})
