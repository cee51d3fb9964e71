// Makes what esbuild has bundled smaller, as bundlers that pages use cannot all do it.
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { basename } from 'node:path'
import { minify } from 'terser'

/**
 * Compresses a file in its place, with its source map: a `module`, a `script`, or a `part` for
 * bundlers. A part keeps its names and lines: bundlers shorten those themselves.
 */
export async function compress(file, kind) {
  const map = `${file}.map`
  const mapped = existsSync(map)
  const { code, map: next } = await minify(readFileSync(file, 'utf8'), {
    ecma: 2022,
    module: kind !== 'script',
    compress: { passes: 3, inline: 1, reduce_funcs: false, sequences: false, hoist_vars: kind !== 'part' },
    mangle: kind !== 'part',
    // A classic script is read in the encoding of its page, unless its response names one.
    format: { ascii_only: kind === 'script', beautify: kind === 'part', indent_level: 2, preserve_annotations: kind === 'part' },
    sourceMap: mapped && { content: readFileSync(map, 'utf8'), url: basename(map) },
  })
  writeFileSync(file, code)
  if (mapped) writeFileSync(map, next)
}
