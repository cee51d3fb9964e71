/** Returns the texts of the scripts that an element has inline. */
export const scriptsIn = (root: Element): string[] =>
  [...root.querySelectorAll('script:not([src])')].map(({ textContent }) => textContent)

/**
 * Notices new data in inline scripts, such as that of a chart. A merge runs no script, so the page
 * would go on showing the old data. A script with a token differs in every response, so a new text
 * counts only once two responses in a row have had it.
 */
export class InlineScripts {
  /** Whether the page has missed new data. Only a reload ends that. */
  isBehind = false
  /** Whether the last response has more new texts than the one before it. */
  isUnsure = false

  readonly #known: Set<string>
  /** The texts of the last response that the page has not run. */
  #unknown: readonly string[] = []

  constructor(loaded: readonly string[]) {
    this.#known = new Set(loaded)
  }

  /** Takes the scripts of a response for ones that the page has run. */
  accept(texts: readonly string[]): void {
    for (const text of texts) this.#known.add(text)
  }

  /** `confirms` says that the response is late enough to show which earlier texts stay. */
  noteResponse(texts: readonly string[], confirms: boolean): void {
    const unknown = texts.filter((text) => !this.#known.has(text))
    const previous = new Set(this.#unknown)
    this.isBehind ||= confirms && unknown.some((text) => previous.has(text))
    this.isUnsure = !this.isBehind && unknown.length > this.#unknown.length
    this.#unknown = unknown
  }
}
