/** The "View as" control. */
import { byId, write } from '../../web/dom.js'
import { recall, remember } from './remembered.js'

const idField = byId('user-id', HTMLInputElement)
const claimsField = byId('user-claims', HTMLInputElement)
const note = byId('user-note', HTMLElement)

idField.value = recall('user')
claimsField.value = recall('claims')
let user = { id: idField.value, claims: claimsField.value }
let submitted = false

/** Whether a user has been chosen. Submitting an empty id chooses an anonymous one. */
export const hasChosenUser = (): boolean => submitted || user.id !== ''

function problemOf({ id, claims }: typeof user): string | undefined {
  if (!claims) return undefined
  if (!id) return 'An anonymous user has no claims. Enter a user id, or clear the claims.'
  try {
    JSON.parse(claims)
  } catch (error) {
    return `The claims are not valid JSON: ${(error as Error).message}`
  }
  return claims.startsWith('{') ? undefined : 'The claims must be a JSON object.'
}

/** Spreads a pasted `{ id, claims }` over the two fields. It returns the problem if it cannot. */
function splitPastedActor(): string | undefined {
  for (const field of [idField, claimsField]) {
    let exact = true
    let pasted: { id?: unknown; claims?: unknown } | null
    try {
      pasted = JSON.parse(field.value, (_, value: unknown) => {
        if (Number.isInteger(value) && !Number.isSafeInteger(value)) exact = false
        return value
      })
    } catch {
      continue
    }
    const { id, claims } = pasted ?? {}
    if (Object.keys(pasted ?? {}).length !== 2 || id === undefined || !claims || typeof claims !== 'object') continue
    if (!exact) return 'This actor has a number that would be rounded. Enter its id and its claims separately.'
    idField.value = String(id ?? '')
    claimsField.value = Object.keys(claims).length > 0 ? JSON.stringify(claims) : ''
  }
  return undefined
}

export function onUserChange(listener: () => void): void {
  byId('user', HTMLFormElement).addEventListener('submit', (event) => {
    event.preventDefault()
    const pasteProblem = splitPastedActor()
    const next = { id: idField.value.trim(), claims: claimsField.value.trim() }
    const problem = pasteProblem ?? problemOf(next)
    if (problem) {
      note.classList.add('bad')
      write(note, problem)
      return
    }
    user = next
    submitted = true
    remember('user', user.id)
    remember('claims', user.claims)
    listener()
  })
}

export function showUser(acceptsAnonymous: boolean): void {
  write(byId('user-now', HTMLElement), user.id || 'anonymous')
  note.classList.remove('bad')
  const refused = !user.id && !acceptsAnonymous
  write(note, refused ? 'Enter a user id. Without auth.anonymous, tidewire serve rejects anonymous clients.' : '')
}

/** The token that makes `tidewire dev` treat a client as the chosen user. */
export function userToken(pageToken: string): string {
  // The claims go as they were typed, so that large numbers keep their digits.
  const json = `{"id":${JSON.stringify(user.id)},"claims":${user.claims || '{}'}}`
  const base64 = btoa(String.fromCharCode(...new TextEncoder().encode(json)))
  return `${pageToken}.${base64.replaceAll('+', '-').replaceAll('/', '_').replaceAll('=', '')}`
}
