// Delays refetches for text that the user has typed and not sent. Forms often copy a query's data
// into their fields, so a refetch would overwrite it.
import { hasDraft, NO_PAUSE } from '../merge/edits.js'
import { inDevelopment, reportMistake } from '../util/development.js'

const EXEMPT_AREA = `[${NO_PAUSE}],search,[role=search]`
const SEARCH_FIELD =
  '[type=search],[role=searchbox],[inputmode=search],[enterkeyhint=search],[name=q],[name=search],' +
  '[placeholder^="search" i],[placeholder^="filter" i],[aria-label^="search" i]'

/** Reports whether a refetch has to wait, because the focus is in a form with unsent text. */
export function waitsForText(): boolean {
  if (!hasDraft((field) => field.matches(SEARCH_FIELD) || field.closest(EXEMPT_AREA) !== null)) return false
  inDevelopment(() => {
    const fix = `if a refetch cannot overwrite that text, as in a chat's box, give the field the attribute ${NO_PAUSE}`
    reportMistake(`refetches wait while the focus is in a form with unsent text; ${fix}`)
  })
  return true
}
