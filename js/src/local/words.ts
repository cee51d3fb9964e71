/** Guesses a text search. The database may split, fold and stem words differently. */

import type { Columns } from '../definitions/tx.js'
import type { PredicateNode, Truth } from '../match/index.js'

export const wordsOf = (text: unknown): string[] => String(text ?? '').match(/[\p{L}\p{N}]+/gu) ?? []

/** Makes the test whether each word of a search begins a word in the searched columns. */
export function searchFor({ columns, param }: NonNullable<PredicateNode['search']>, params: Columns) {
  const words = wordsOf(params[param]).map((word) => new RegExp(`(?:^|[^\\p{L}\\p{N}])${word}`, 'iu'))
  return (row: Columns): Truth => {
    if (!words.length) return true
    if (columns.some((column) => row[column] === undefined)) return undefined
    return words.every((word) => columns.some((column) => word.test(String(row[column] ?? ''))))
  }
}
