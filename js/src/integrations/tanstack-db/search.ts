/**
 * Finds the texts for which `contains` selects every row that matches a pattern of TanStack DB.
 *
 * JavaScript ignores the case of all letters, but SQLite and PostgreSQL's C locale only ignore that
 * of ASCII. There a search lists the spellings of its first other letters, and leaves the rest to
 * TanStack DB: `%да%` becomes `да`, `дА`, `Да` or `ДА`.
 */
import type { ColumnType } from '../../match/value.js'

/** The wildcards, and the dotted capital I, whose lower case depends on the locale. */
const SEPARATORS = /[%_İ]|i?\u0307/
/** JavaScript chooses the lower case of a sigma by its place in a word, and databases may not. */
const SIGMAS = ['σ', 'ς', 'Σ']
/** No later character has a case. */
const LAST_CAPITAL = 0x1ffff

let capitals: Map<string, string[]> | undefined

/** Returns the other characters whose lower case is a letter, such as both `Å` and the ångström. */
function capitalsOf(letter: string): string[] {
  if (!capitals) {
    capitals = new Map()
    for (let code = 0x80; code <= LAST_CAPITAL; code++) {
      const capital = String.fromCodePoint(code)
      const lower = capital.toLowerCase()
      if (lower !== capital) capitals.set(lower, [...(capitals.get(lower) ?? []), capital])
    }
  }
  return capitals.get(letter) ?? []
}

/** How the database's search differs from that of TanStack DB. */
interface Search {
  readonly ignoresCase: boolean
  /** The type of the column, once the server has described it. */
  readonly type: ColumnType | undefined
  /** The most texts to return. */
  readonly most: number
}

function spellingsOf(char: string, { ignoresCase, type }: Search): string[] {
  if (SIGMAS.includes(char)) return SIGMAS
  const foldsUnicode = type?.collation === 'locale' || type?.collation === 'c.utf8'
  if (char < '\x80' || !ignoresCase || foldsUnicode) return [char]
  const lower = char.toLowerCase()
  return [lower, ...capitalsOf(lower)]
}

/** Returns the spellings of the longest part of a pattern that has few enough of them. */
export function searchTexts(pattern: string, search: Search): string[] {
  let longest = ['']
  for (const run of pattern.split(SEPARATORS)) {
    let texts = ['']
    for (const char of run) {
      const spellings = spellingsOf(char, search)
      if (texts.length * spellings.length > search.most) texts = ['']
      if (spellings.length <= search.most) texts = texts.flatMap((text) => spellings.map((next) => text + next))
      if ((texts[0] as string).length > (longest[0] as string).length) longest = texts
    }
  }
  return longest
}
