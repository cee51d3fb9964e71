// Decides what a request has done to its session. spec/adapters.md has the rules, under Sessions.
//
// A session is compared leaf by leaf. If a page turns `{"user":"ann","new":{"key":"sk-4f9a27"}}`
// into `{"user":"ann"}` and shows `sk-4f9a27`, it has consumed a secret, which a refresh would take
// off the screen.
import { unescape as decode } from 'node:querystring'

const MIN_SECRET = 6
const MIN_TOKEN = 20
/** These bound the searches of a body: the texts of each rule, and the parts of each text. */
const MAX_TEXTS = 100
const MAX_PARTS = 10
const YEAR_MS = 365 * 24 * 3600 * 1000
const ISO_TIME = /^\d{4}-\d\d-\d\d[T ]\d\d:\d\d/
const CSRF_KEY = /^_token$|csrf|xsrf/i
const ADDRESS = /^(\/|https?:\/\/)/
const TIME = Symbol('time')

/** A value without members. Each time is `TIME`, and an empty object or array is undefined. */
interface Leaf {
  readonly value: unknown
  readonly isCsrf: boolean
}

/** Reports whether a page's body has a string. */
export type Search = (part: string) => boolean

/** The difference between two states of a session. */
export class SessionChange {
  /** Both have the leaves by their paths. */
  readonly #before: Map<string, Leaf>
  readonly #after: Map<string, Leaf>
  /** The request's path and query, decoded. */
  readonly #address: string

  /** Takes both states as JSON without flash messages, and the request's path with its query. */
  constructor(before: string, after: string, url: string) {
    this.#before = leavesOf(before)
    this.#after = leavesOf(after)
    this.#address = decode(url.replace(/\?.*/s, (query) => query.replaceAll('+', ' ')))
  }

  /** Reports whether anything but times has changed, which a request for JSON saves. */
  isMoreThanRenewal(): boolean {
    const isKept = ([path, { value }]: [string, Leaf]) =>
      this.#before.has(path) && this.#before.get(path)?.value === value
    return this.#before.size !== this.#after.size || ![...this.#after].every(isKept)
  }

  /** Reports whether the body shows a text that has been removed, or set to null. */
  consumesSecret(body: Search | undefined): boolean {
    const removed = this.#textsOf(this.#before).filter(([path]) => (this.#after.get(path)?.value ?? null) === null)
    return removed.slice(0, MAX_TEXTS).some(([, text]) => shows(body, text))
  }

  /** Reports whether the body shows a new text that is long enough to be a secret. */
  issuesSecret(body: Search | undefined): boolean {
    const known = valuesOf(this.#before)
    const added = this.#textsOf(this.#after).filter(([, text]) => text.length >= MIN_SECRET && !known.has(text))
    return added.slice(0, MAX_TEXTS).some(([, text]) => shows(body, text))
  }

  /** Reports whether there is a new CSRF token or a rotated one, which the next request needs. */
  hasNewToken(body: Search | undefined): boolean {
    const known = valuesOf(this.#before)
    const isNewCsrf = ({ value, isCsrf }: Leaf) => isCsrf && typeof value === 'string' && value && !known.has(value)
    if ([...this.#after.values()].some(isNewCsrf)) return true
    const earlier = new Map(this.#textsOf(this.#before))
    const replacing = this.#textsOf(this.#after).filter(
      ([path, text]) => text.length >= MIN_TOKEN && earlier.has(path) && earlier.get(path) !== text,
    )
    return replacing.slice(0, MAX_TEXTS).some(([, text]) => !shows(body, text))
  }

  #textsOf(leaves: Map<string, Leaf>): [path: string, text: string][] {
    const texts: [string, string][] = []
    for (const [path, { value, isCsrf }] of leaves) {
      if (typeof value !== 'string' || !value || isCsrf) continue
      if (!ADDRESS.test(value) && !this.#address.includes(value)) texts.push([path, value])
    }
    return texts
  }
}

/** Templates escape some characters in different ways, so only the parts between them count. */
const shows = (body: Search | undefined, text: string): boolean =>
  body !== undefined && text.split(/[<>&"']+/, MAX_PARTS).every(body)

const valuesOf = (leaves: Map<string, Leaf>) => new Set([...leaves.values()].map(({ value }) => value))

function leavesOf(json: string): Map<string, Leaf> {
  const leaves = new Map<string, Leaf>()
  function visit(parent: object, parentPath: string, isBelowCsrf: boolean): void {
    for (const [key, value] of Object.entries(parent)) {
      const path = parentPath + JSON.stringify(key)
      const isCsrf = isBelowCsrf || CSRF_KEY.test(key)
      if (typeof value !== 'object' || value === null) leaves.set(path, { value: isTime(value) ? TIME : value, isCsrf })
      else if (Object.keys(value).length > 0) visit(value, path, isCsrf)
      else leaves.set(path, { value: undefined, isCsrf })
    }
  }
  visit(JSON.parse(json), '', false)
  return leaves
}

function isTime(value: unknown): boolean {
  if (typeof value === 'string') return ISO_TIME.test(value)
  return typeof value === 'number' && [value, value * 1000].some((ms) => Math.abs(ms - Date.now()) <= YEAR_MS)
}
