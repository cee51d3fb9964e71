import { make } from '../../web/dom.js'
import { adminList } from './admin.js'
import { mutationInput } from './declarations.js'
import { type Rejection, ruleOf } from './rejections.js'
import { scrolling, showStatus, type View } from './view.js'

interface Reply {
  readonly result?: unknown
  readonly row?: unknown
  readonly records?: readonly unknown[]
  readonly code?: string
  readonly detail?: string
  readonly fix?: string
}

const SEARCHED_REJECTIONS = 50

/**
 * Runs a mutation as the user, and shows its result or the rule that rejected it. It makes one
 * attempt, whereas a client would retry an unavailable backend long after the user has moved on.
 */
export async function runMutation(view: View): Promise<void> {
  const { declaration, typed, body, token, signal } = view
  showStatus('running')
  let reply: Reply
  try {
    // Leaving the view does not abort the request: nobody would know whether it was applied.
    const response = await fetch(`v1/mutations/${encodeURIComponent(declaration.name)}`, {
      method: 'POST',
      headers: { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json', 'Idempotency-Key': newKey() },
      body: JSON.stringify({ input: mutationInput(declaration, typed) }),
    })
    reply = await response.json()
  } catch {
    reply = { code: 'CONNECTION_FAILED', detail: 'The server did not respond. The write may have been applied.' }
  }
  if (signal.aborted) return
  const { code, detail = '', fix, result, row, records } = reply
  if (code) {
    showStatus('refused', { code, cause: detail, fix })
    await showRule(view, code)
    return
  }
  showStatus('applied')
  const output = scrolling('output', 'Result')
  output.append(make('code', '', JSON.stringify(result ?? row ?? records ?? null, null, 2)))
  body.append(output)
}

// Unlike randomUUID, this also works where a phone opens the page without HTTPS.
const newKey = () => crypto.getRandomValues(new Uint32Array(4)).join('-')

async function showRule({ declaration, body, key, signal }: View, code: string): Promise<void> {
  const rejections = await adminList<Rejection>(`rejections?type=mutate&limit=${SEARCHED_REJECTIONS}`, key)
  const rejection = rejections?.find((one) => one.name === declaration.name && one.code === code)
  if (signal.aborted || !rejection?.rule) return
  const explanation = make('div', 'rejections')
  explanation.append(make('p', 'note', rejection.message), ruleOf(rejection))
  body.append(explanation)
}
