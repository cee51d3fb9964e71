// Draws the notice. It lies outside the body, so that no merge and no visit sees it.
import { createTimer } from '../util/timer.js'

/** A screen reader announces only a text that comes after its live region. */
const ANNOUNCE_MS = 50
/** A click that comes this soon was aimed at what the notice has covered. */
const REACTION_MS = 500
/** In pixels, the notice keeps this distance from the window's edge and from a field together. */
const MARGINS = 20
/** Where it has less room, the notice still shows this much, and scrolls. */
const MIN_HEIGHT = 50

// The host has the colour of the page's text. A light text gets a dark box, and a dark one a white.
const STYLE =
  ':host{display:contents}' +
  'div{position:fixed;inset:12px 0 auto;margin:0 auto;box-sizing:border-box;width:fit-content;' +
  'max-width:min(100% - 24px,44em);display:flex;flex-wrap:wrap;justify-content:end;align-items:center;gap:8px;' +
  'padding:8px 48px 8px 16px;border:1px solid #8888;border-radius:8px;box-shadow:0 2px 12px #0004;' +
  'font:14px/1.4 system-ui;text-align:start;background:Canvas;color:CanvasText;' +
  'color:inherit;background:lch(from currentColor clamp(14,(50 - l)*999,100) 0 0)}' +
  '.low{inset:auto 0 12px}' +
  'span{flex:auto;white-space:pre-line;overflow-wrap:anywhere}' +
  'button{font:inherit;color:inherit;background:none;min-height:32px;padding:0 12px;cursor:pointer;' +
  'border:1px solid #888;border-radius:6px}' +
  '[part=close]{position:absolute;top:8px;right:6px;border:0}' +
  '@media print{div{display:none}}'

/** What the notice says. */
export interface Content {
  readonly message: string
  /** Whether a screen reader should interrupt its user, because a click has had no effect. */
  readonly isUrgent: boolean
  /** Returns the label of the button that reloads the page, which follows the user's edits. */
  readonly refreshLabel: () => string
  readonly closeLabel: string
}

/** One notice on the screen. It never takes the focus. */
export class Box {
  readonly #host = document.createElement('tidewire-notice')
  readonly #box = part('div', 'notice')
  readonly #refresh: HTMLElement
  readonly #content: Content
  readonly #shownAt = performance.now()
  readonly #announcement = createTimer()
  readonly #listening = new AbortController()

  constructor(content: Content, onClose: () => void) {
    this.#content = content
    // Without that argument, Firefox would restore the discarded edits over the new version.
    this.#refresh = this.#button('refresh', () => Object(location).reload(true))
    const close = this.#button('close', onClose)
    close.textContent = '×'
    close.ariaLabel = content.closeLabel
    const text = part('span', 'text')
    text.role = content.isUrgent ? 'alert' : 'status'
    this.#box.append(text, this.#refresh, close)

    // Unlike a style element, a constructed sheet needs no permission of the page's policy.
    const sheet = new CSSStyleSheet()
    sheet.replaceSync(STYLE)
    const root = this.#host.attachShadow({ mode: 'open' })
    root.adoptedStyleSheets = [sheet]
    root.append(this.#box)
    document.documentElement.append(this.#host)
    // A popover lies above all of the page.
    this.#box.popover = 'manual'
    this.#box.showPopover?.()

    this.update()
    this.#announcement._set(ANNOUNCE_MS, () => {
      text.textContent = content.message
      this.update()
    })
    const options = { capture: true, signal: this.#listening.signal }
    for (const type of ['focusin', 'scroll', 'resize']) addEventListener(type, () => this.#avoidFocus(), options)
  }

  /** Follows the user's edits and the page's colours. */
  update(): void {
    this.#refresh.textContent = this.#content.refreshLabel()
    this.#host.style.color = getComputedStyle(document.body).color
    this.#avoidFocus()
  }

  remove(): void {
    this.#announcement._clear()
    this.#listening.abort()
    this.#host.remove()
  }

  /** Takes the larger space above or below the focused field, if it would otherwise cover that. */
  #avoidFocus(): void {
    const focused = document.activeElement
    if (!focused || focused === this.#host) return
    this.#box.className = ''
    this.#box.style.maxHeight = ''
    const own = this.#box.getBoundingClientRect()
    const { top, bottom, left, right } = focused.getBoundingClientRect()
    const covers = top < own.bottom && bottom > own.top && left < own.right && right > own.left
    if (!covers || !focused.matches(':read-write,input,select,button,a,iframe')) return
    const below = innerHeight - bottom
    if (below > top) this.#box.className = 'low'
    this.#box.style.maxHeight = `${Math.max(top - MARGINS, below - MARGINS, MIN_HEIGHT)}px`
  }

  #button(name: string, act: () => void): HTMLElement {
    const button = part('button', name)
    button.onmousedown = (event) => event.preventDefault()
    button.onclick = () => {
      if (performance.now() >= this.#shownAt + REACTION_MS) act()
    }
    return button
  }
}

function part(tag: string, name: string): HTMLElement {
  const element = document.createElement(tag)
  element.setAttribute('part', name)
  return element
}
