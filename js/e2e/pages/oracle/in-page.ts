// Runs in the oracle's pages. It has the application's own scripts, and reads the screen.
import type { PageStage } from '../../fixtures/stage.js'

declare const stage: PageStage

/** What the application's scripts do on a page. */
export interface Scripts {
  /** Whether the buttons of new rows get their listeners at `tidewire:morph`. */
  readonly rebinds: boolean
  /** When a script adds a badge to each row, and wraps some nodes. */
  readonly decorates: 'never' | 'at load' | 'later'
  readonly wraps: 'nothing' | 'titles' | 'fields' | 'list'
}

export interface Point {
  readonly x: number
  readonly y: number
}

export type Control = keyof typeof CONTROLS

/** One row as the user sees it. */
export interface Item {
  readonly title: string | undefined
  readonly age: string | undefined
  readonly column: string | undefined
  readonly note: string | undefined
  readonly version: number
  readonly isTicked: boolean
  /** Where to click each control, unless the row lacks it or it is covered. */
  readonly points: Partial<Record<Control, Point>>
}

/** A control, and the title beside it. */
export interface Place {
  readonly control: Control | undefined
  readonly title: string | undefined
}

export interface Screen {
  readonly items: readonly Item[]
  readonly focus: Place
  /** There, Enter begins a new line and sends nothing. */
  readonly isInTextarea: boolean
  readonly underPointer: Place
  readonly hasNotice: boolean
  /** Each node that a script has added to a row, with the title beside it then and now. */
  readonly decorations: readonly { readonly addedTo: string | undefined; readonly beside: string | undefined }[]
  /** How many requests the user has caused. */
  readonly requests: number
}

const CONTROLS = { note: '[type=text],textarea', tick: '[type=checkbox]', act: '.act', save: '.save' }
/** This covers the longest wait for a submission, a refresh, and the fetch that confirms it. */
const SETTLE_MS = 9000
const STEP_MS = 100
/** Nobody sees a row move and stops a click within this time. */
const REACTION_MS = 200

const decorations = new Map<Element, string | undefined>()
const bound = new WeakSet<Element>()
/** The submissions and the clicks on links. Each causes a request unless it is cancelled. */
const navigations: Event[] = []
const calls: Promise<unknown>[] = []
let pointer: Point = { x: 0, y: 0 }
let merges = 0

const all = (selector: string) => [...document.querySelectorAll<HTMLElement>(selector)]
const textIn = (parent: Element | null | undefined, selector: string) => parent?.querySelector(selector)?.textContent
const titleBeside = (element: Element | null) =>
  element?.isConnected ? textIn(element.closest('.item'), '.title') : undefined

/** Gives each scripted button a listener, which reads the button's task only once. */
function bind(): void {
  for (const button of all('button[data-task]').filter((one) => !bound.has(one))) {
    bound.add(button)
    const address = `/tasks/${button.dataset.task}/${button.matches('.save') ? 'save' : 'delete'}`
    button.addEventListener('click', () => {
      const fields = [...(button.closest('.item')?.querySelectorAll('input') ?? [])]
      const body = new URLSearchParams(fields.map(({ name, value }) => [name, value]))
      calls.push(fetch(address, { method: 'POST', body }))
    })
  }
}

function decorate(wraps: Scripts['wraps']): void {
  for (const title of all('.title')) {
    const badge = Object.assign(document.createElement('i'), { className: 'badge', textContent: '*' })
    title.after(badge)
    decorations.set(badge, titleBeside(badge))
  }
  if (wraps === 'nothing') return
  for (const element of all({ titles: '.title', fields: CONTROLS.note, list: '.list' }[wraps])) {
    const wrapper = document.createElement(wraps === 'list' ? 'div' : 'span')
    element.before(wrapper)
    wrapper.append(element)
    if (wraps !== 'list') decorations.set(wrapper, titleBeside(wrapper))
  }
}

/** Returns a point near a control's right edge. A click there puts the caret at the end. */
function pointOf(control: Element | null | undefined): Point | undefined {
  if (!control) return undefined
  const { right, top, height } = control.getBoundingClientRect()
  const point = { x: Math.round(right - 6), y: Math.round(top + height / 2) }
  return document.elementFromPoint(point.x, point.y) === control ? point : undefined
}

function itemOf(row: Element): Item {
  const field = (selector: string) => row.querySelector<HTMLInputElement>(selector)
  const points: Item['points'] = {}
  for (const [control, selector] of Object.entries(CONTROLS)) {
    // One button may save all rows.
    const point = pointOf(field(selector) ?? (control === 'save' ? document.querySelector('.save:not(.item *)') : null))
    if (point) points[control as Control] = point
  }
  return {
    title: textIn(row, '.title'),
    age: textIn(row, '.age'),
    column: textIn(row.closest('.column'), 'h2'),
    note: field(CONTROLS.note)?.value,
    version: Number(field('[name$=version]')?.value ?? 0),
    isTicked: field(CONTROLS.tick)?.checked ?? false,
    points,
  }
}

function placeOf(element: Element | null): Place {
  const [control] = Object.entries(CONTROLS).find(([, selector]) => element?.matches(selector)) ?? []
  return { control: control as Control | undefined, title: titleBeside(element) }
}

function read(): Screen {
  return {
    items: all('.item').map(itemOf),
    focus: placeOf(document.activeElement),
    isInTextarea: document.activeElement instanceof HTMLTextAreaElement,
    underPointer: placeOf(document.elementFromPoint(pointer.x, pointer.y)),
    hasNotice: document.querySelector('tidewire-notice') !== null,
    decorations: [...decorations].map(([node, addedTo]) => ({ addedTo, beside: titleBeside(node) })),
    requests: calls.length + navigations.filter((event) => !event.defaultPrevented).length,
  }
}

const oracle = {
  /** Starts the application's scripts. The page's head calls this. */
  start({ rebinds, decorates, wraps }: Scripts): void {
    document.addEventListener('DOMContentLoaded', () => {
      bind()
      if (decorates === 'at load') decorate(wraps)
    })
    if (rebinds) document.addEventListener('tidewire:morph', bind)
  },

  /** Lets the page's first seconds pass. */
  async age({ decorates, wraps }: Scripts): Promise<Screen> {
    await stage.pass(SETTLE_MS)
    if (decorates === 'later') decorate(wraps)
    return read()
  },

  /** Returns the screen a moment after the user's input, once the scripts have their responses. */
  async look(): Promise<Screen> {
    await Promise.all(calls)
    await stage.pass(STEP_MS)
    return read()
  },

  /** Returns the screen once the script has had time for all that it waits for. */
  async settle(isSignalled: boolean): Promise<Screen> {
    if (isSignalled) stage.signal()
    await stage.pass(SETTLE_MS)
    return read()
  },

  /** Signals a change, and returns the screen just after the merge, if there is one. */
  async catchMerge(): Promise<Screen> {
    const before = merges
    stage.signal()
    for (let waited = 0; merges === before && waited < SETTLE_MS; waited += STEP_MS) await stage.pass(STEP_MS)
    await stage.pass(REACTION_MS)
    return read()
  },

  /** Moves the focus to the control that opens or deletes a task, as the Tab key would. */
  focusButton(title: string | undefined): Screen {
    all(CONTROLS.act)
      .find((one) => titleBeside(one) === title)
      ?.focus()
    return read()
  },
}

addEventListener('pointermove', ({ clientX, clientY }) => {
  pointer = { x: clientX, y: clientY }
})
addEventListener('submit', (event) => navigations.push(event))
addEventListener('click', (event) => {
  if ((event.target as Element).closest('a[href]')) navigations.push(event)
})
document.addEventListener('tidewire:morph', () => merges++)
document.addEventListener('htmx:beforeSend', (event) => {
  const { xhr } = (event as CustomEvent<{ xhr: XMLHttpRequest }>).detail
  calls.push(new Promise((resolve) => xhr.addEventListener('loadend', resolve)))
})
Object.assign(window, { oracle })

export type PageOracle = typeof oracle
