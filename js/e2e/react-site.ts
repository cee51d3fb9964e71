import { fileURLToPath } from 'node:url'
import { build } from 'esbuild'
import type { Express } from 'express'

const here = fileURLToPath(new URL('.', import.meta.url))

/**
 * Serves a React page at `/page`, bundled with the built package. `code` declares a component
 * `App`, and can import generated definitions by their path.
 */
export async function servePage(site: Express, code: string): Promise<void> {
  const mount = "createRoot(document.querySelector('main')).render(<App />)"
  const { outputFiles } = await build({
    stdin: {
      contents: `import { createRoot } from 'react-dom/client'\n${code}\n${mount}`,
      loader: 'tsx',
      resolveDir: here,
    },
    nodePaths: [`${here}node_modules`],
    bundle: true,
    format: 'esm',
    jsx: 'automatic',
    write: false,
    define: { 'process.env.NODE_ENV': '"development"' },
    tsconfigRaw: {}, // The package is imported by what it publishes.
  })
  const html = '<!doctype html><meta charset="utf-8"><main></main><script type="module" src="/page.js"></script>'
  site.get('/page', (_, response) => void response.send(html))
  site.get('/page.js', (_, response) => void response.type('js').send(outputFiles[0]?.text))
}
