import type { QueryRef } from '../../definitions/definitions.js'
import type { RecordId } from '../../definitions/tx.js'
import { requestOnce } from '../../server/request.js'
import type { TidewireError } from '../../util/error.js'

/** What the server says when it has started: see `testFacts` in internal/cli/testserver. */
export interface Facts {
  readonly url: string
  readonly key: string
  readonly secret: string
  readonly mutations: Readonly<Record<string, { rules?: string[]; lookup?: string; keys?: string[] }>>
}

/** The admin API's verdict about a row. */
export interface Explanation {
  readonly reason: string
  readonly error?: string
  readonly steps?: readonly { readonly depth: number; readonly holds: boolean; readonly text: string }[]
}

interface Rejection {
  readonly actor?: string
  readonly name?: string
  readonly code: string
  readonly message?: string
  readonly detail?: string
  readonly rule?: string
  readonly operands?: readonly { readonly name: string; readonly value?: string; readonly missing?: boolean }[]
}

// The limit only bounds a hang: the machines that run tests are often busy.
const TIMEOUT_MS = 60_000

const REASONS: Readonly<Record<string, string>> = {
  'no row': 'There is no row with this key.',
  policy: "The entity's policy hides the row.",
  failure: "The entity's policy has failed:",
  limit: "The row is allowed, but beyond the query's limit.",
  'no write': 'The row guard has no write condition, so only backends may write.',
}

const ADVICE: Readonly<Record<string, string>> = {
  APP_UNAVAILABLE: 'A test server reaches your backend only at the option appUrl.',
  SOCKET_UNAUTHENTICATED: 'Without auth.anonymous, anonymous clients cannot connect.',
}

export function linesOf({ reason, error = '', steps = [] }: Explanation): string[] {
  const tests = steps.map(({ depth, holds, text }) => `${holds ? 'pass' : 'FAIL'}  ${'  '.repeat(depth)}${text}`)
  const verdict = REASONS[reason]
  if (verdict) return [`${verdict} ${error}`.trim(), ...tests]
  return tests.length ? tests : ['No condition applies to the row.']
}

/** Asks the admin API why the server has decided as it has for one actor. */
export class Explainer {
  readonly #facts: Facts
  readonly #actor: { readonly id: string | null }

  constructor(facts: Facts, actor: { readonly id: string | null }) {
    this.#facts = facts
    this.#actor = actor
  }

  _row({ query, input = {} }: QueryRef<unknown>, key: RecordId): Promise<Explanation> {
    const row = JSON.stringify(key)
    return this.#get(`queries/${encodeURIComponent(query)}/explain`, { row, input, actor: this.#actor })
  }

  /** Undefined if the name has no row guard. */
  _rowGuard(kind: string, name: string, writes: boolean): Promise<Explanation | undefined> {
    const query = { actor: this.#actor, action: writes ? 'publish' : 'subscribe' }
    return this.#get<Explanation>(`row-guards/${kind}/${encodeURIComponent(name)}`, query).catch(() => undefined)
  }

  /** Describes an error with what only operators get: the rule, and the values that it has read. */
  async _rejection(name: string, error: TidewireError): Promise<string[]> {
    const { items } = await this.#get<{ items: Rejection[] }>('rejections', { limit: 1000 })
    const { message, detail, rule, operands } =
      items.find((one) => one.name === name && one.code === error.code && (one.actor ?? null) === this.#actor.id) ?? {}
    const values = operands?.map(({ name, value, missing }) => (missing ? `${name} is missing` : `${name} = ${value}`))
    const step = error.step === undefined ? '' : ` (step ${error.step + 1})`
    const cause = rule ? message : (detail ?? error.cause)
    const lines = [
      `${error.code}${step}: ${cause}`,
      ...(rule?.split('\n') ?? []),
      values?.join(', '),
      ADVICE[error.code],
    ]
    return lines.filter((line): line is string => !!line)
  }

  #get<T>(path: string, query: Readonly<Record<string, unknown>>): Promise<T> {
    return requestOnce({ ...this.#facts, timeoutMs: TIMEOUT_MS }, { path, query })
  }
}
