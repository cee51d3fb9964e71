import { make, tint, write } from '../../../server/web/dom.js'
import { drawGlyph, type GlyphName } from './glyphs.js'

const MAX_ENTRIES = 100
const NEAR_END_PX = 48

/** Whose name an entry begins with. */
export interface Author {
  readonly name: string
  readonly hue: number
}

/** What is said of a message that this window sent. */
const FATES = { sent: '', sending: 'sending', failed: 'not sent' } as const

/** What happened in the room, newest last and visible unless the reader has scrolled away. */
export class Feed {
  readonly #list: HTMLElement
  readonly #said = new Map<string, HTMLElement>()
  #follows = true // the reader has not scrolled away from the end
  #lastTime = ''
  #repeat: { readonly key: string; readonly count: HTMLElement; times: number } | undefined

  constructor(list: HTMLElement) {
    this.#list = list
    list.addEventListener('scroll', () => {
      this.#follows = list.scrollHeight - list.scrollTop - list.clientHeight < NEAR_END_PX
    })
    new ResizeObserver(() => this.#follow()).observe(list)
  }

  clear(): void {
    this.#list.replaceChildren()
    this.#said.clear()
    this.#lastTime = ''
    this.#follows = true
    this.#repeat = undefined
  }

  /**
   * Something that happened, now if `at` does not say when. The same again and again is one entry
   * with a count.
   */
  event(author: Author | undefined, text: string, glyph?: GlyphName, at?: number): void {
    const key = `${author?.name} ${text} ${glyph}`
    if (this.#repeat?.key === key) {
      write(this.#repeat.count, `× ${++this.#repeat.times}`)
      return
    }
    const count = make('span', 'count')
    this.#append(entry('event', author, text, ...(glyph ? [' ', drawGlyph(glyph, `with a ${glyph}`)] : []), count), at)
    this.#repeat = { key, count, times: 1 }
  }

  /** Something that someone said. Told again, it is only its fate that has changed. */
  said(author: Author, text: string, id: string, fate: keyof typeof FATES, at?: number): void {
    const known = this.#said.get(id)
    const element = known ?? entry('said', author, text, make('span', 'fate'))
    element.dataset['fate'] = fate
    write(element.querySelector('.fate') as Element, FATES[fate])
    if (known) return
    this.#said.set(id, element)
    this.#append(element, at)
  }

  #append(element: HTMLElement, at?: number): void {
    const list = this.#list
    this.#repeat = undefined
    const time = timeOf(at === undefined ? new Date() : new Date(at))
    if (time !== this.#lastTime) list.append(make('li', 'when', time))
    this.#lastTime = time
    list.append(element)
    while (list.childElementCount > MAX_ENTRIES) list.firstElementChild?.remove()
    for (const [id, said] of this.#said) if (!said.isConnected) this.#said.delete(id)
    this.#follow()
  }

  #follow(): void {
    if (this.#follows) this.#list.scrollTop = this.#list.scrollHeight
  }
}

/** The time of day, with the day if it was not today. */
function timeOf(date: Date): string {
  const day = date.toDateString() === new Date().toDateString() ? {} : ({ day: 'numeric', month: 'short' } as const)
  return date.toLocaleTimeString([], { ...day, hour: '2-digit', minute: '2-digit' })
}

function entry(kind: 'event' | 'said', author: Author | undefined, text: string, ...more: readonly (Node | string)[]): HTMLElement {
  const element = make('li', kind)
  const body = make('p')
  if (author) {
    const name = make('b', 'author', author.name)
    tint(name, author.hue)
    body.append(name, ' ')
  }
  body.append(make('span', 'text', text), ...more)
  element.append(body)
  return element
}
