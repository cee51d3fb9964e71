// Chooses the short names of internal members so that the client compresses well.
import { build } from 'esbuild'

// The order in which minifiers use letters for variables, which members then have in common.
const LETTERS = [...'etnrisoalcufhdpgmywvbkxSEjOqzIANTCDLMRPUFGHJKQVWXYZB$_']
const SECOND_LETTERS = LETTERS.slice(0, 20)

/**
 * Returns esbuild's `mangleCache` for the client with `tidewire/local`. The most frequent members
 * get one letter. The others get two, and neighbors in the source share the first.
 */
export async function shortNames(options) {
  const stdin = { contents: "export * from './src/index.ts'\nexport * from './src/local/index.ts'", resolveDir: '.' }
  const bundle = (more) => build({ ...options, stdin, format: 'esm', sourcemap: false, write: false, ...more })
  const { mangleCache } = await bundle({ mangleCache: {} })
  const { outputFiles } = await bundle({ mangleProps: undefined, reserveProps: undefined })
  const uses = new Map()
  for (const [word] of outputFiles[0].text.matchAll(/[\w$]+/g)) uses.set(word, (uses.get(word) ?? 0) + 1)

  // No name may be that of another member. esbuild has found the single letters that are free.
  const free = new Set(Object.values(mangleCache))
  const singles = LETTERS.filter((letter) => free.has(letter))
  const pairs = LETTERS.flatMap((first) => SECOND_LETTERS.map((second) => first + second))
  const unusedPairs = pairs.filter((pair) => !uses.has(pair))

  const members = [...uses.keys()].filter((word) => Object.hasOwn(mangleCache, word))
  const frequent = members.toSorted((a, b) => uses.get(b) - uses.get(a)).slice(0, singles.length)
  const others = members.filter((member) => !frequent.includes(member))
  return Object.fromEntries([
    ...frequent.map((member, i) => [member, singles[i]]),
    ...others.map((member, i) => [member, unusedPairs[i]]),
  ])
}
