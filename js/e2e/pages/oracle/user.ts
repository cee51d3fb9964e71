// The user of one run, who works with a real mouse and keyboard and remembers what is unsaved.
import type { Driver } from '../stage.js'
import type { Application, Arrival } from './application.js'
import type { Database } from './database.js'
import type { Control, Item, PageOracle, Point, Screen } from './in-page.js'
import type { Draft, Judge, Work } from './judge.js'

declare const oracle: PageOracle

/** No page has anything to click here. */
export const MARGIN: Point = { x: 3, y: 70 }

/** What the parts of one run share. */
export interface Setting {
  readonly page: Driver
  readonly database: Database
  readonly application: Application
  readonly judge: Judge
  /** Adds a step to the run's report. */
  log(step: string): void
}

/** The judge checks each screen that the user sees, and each request that the user causes. */
export class User implements Work {
  readonly drafts = new Map<number, Draft>()
  readonly ticks = new Set<number>()
  /** What the user has last seen. */
  screen: Screen

  readonly #setting: Setting
  #lastDigit = 0

  constructor(setting: Setting, screen: Screen) {
    this.#setting = setting
    this.screen = screen
  }

  /** The ids of the tasks beside which the user has unsaved work. */
  get edited(): number[] {
    return [...new Set([...this.drafts.keys(), ...this.ticks])]
  }

  get isIdle(): boolean {
    return !this.edited.length && this.screen.focus.control !== 'note'
  }

  /** Returns the ids of the tasks whose rows show a control. */
  tasksWith(control: Control): number[] {
    const items = this.screen.items.filter(({ points }) => points[control])
    return items.flatMap(({ title }) => this.#setting.database.idOf(title) ?? [])
  }

  /** Returns the id of the task whose control is under the pointer, if it is of that kind. */
  taskUnderPointer(control: Control): number | undefined {
    const { underPointer } = this.screen
    return underPointer.control === control ? this.#setting.database.idOf(underPointer.title) : undefined
  }

  /** Does nothing until the script has had time to refresh, after a signal or without one. */
  async wait(isSignalled: boolean): Promise<void> {
    this.#seeLater(await this.#setting.page.evaluate((one) => oracle.settle(one), isSignalled))
    this.#setting.judge.checkFreshness(this.screen, this)
  }

  /** Does nothing until just after the merge that follows a signal. */
  async waitForMerge(): Promise<void> {
    this.#seeLater(await this.#setting.page.evaluate(() => oracle.catchMerge()))
  }

  /** Holds the mouse button while a change is made and signalled. The merge may wait for that. */
  async waitPressed(change: () => void): Promise<void> {
    const { page, log } = this.#setting
    log('The user presses the mouse button')
    await page.mouse.down()
    change()
    this.screen = await page.evaluate(() => oracle.settle(true))
  }

  async pointAt(id: number, control: Control): Promise<void> {
    const { page, database, log } = this.#setting
    const item = this.#itemOf(id)
    const point = item?.points[control]
    if (!point) throw new Error(`the control "${control}" of ${database.nameOf(id)} is missing or covered`)
    log(`The user points at "${control}" of ${database.nameOf(id)}`)
    await page.mouse.move(point.x, point.y)
    this.screen = { ...this.screen, underPointer: { control, title: item?.title } }
  }

  /** Clicks where the pointer is, in order to tick or clear the box of a task. */
  async toggleTick(id: number): Promise<void> {
    const { page, judge } = this.#setting
    await this.#click()
    const before = this.screen
    this.screen = await page.evaluate(() => oracle.look())
    // A row whose task is deleted may go as soon as its box is cleared.
    const hasToggled = (this.#itemOf(id)?.isTicked ?? false) !== this.ticks.has(id)
    if (hasToggled && this.ticks.has(id)) this.ticks.delete(id)
    else if (hasToggled) this.ticks.add(id)
    judge.checkScreen(this.screen, this)
    if (before.underPointer.control === 'tick') judge.checkEffect(hasToggled, this.screen)
  }

  async focusNote(id: number): Promise<void> {
    await this.pointAt(id, 'note')
    await this.#click()
    await this.#look()
  }

  async focusButton(id: number): Promise<void> {
    const { page, database, log } = this.#setting
    log(`The user moves the focus to "act" of ${database.nameOf(id)}`)
    this.#see(await page.evaluate((title) => oracle.focusButton(title), this.#itemOf(id)?.title))
  }

  /** Types a digit into the focused field, in the belief that it is the note of a task. */
  async type(id: number): Promise<void> {
    const { page, database, log } = this.#setting
    const { note = '', version = 0 } = this.#itemOf(id) ?? {}
    // The user has not seen a version whose note the field does not show.
    const seen = Math.min(version, database.lastVersionWith(id, note))
    const draft = this.drafts.get(id) ?? { version: seen, typed: '' }
    const digit = String(++this.#lastDigit)
    log(`The user types ${digit}`)
    await page.keyboard.type(digit)
    this.drafts.set(id, { ...draft, typed: draft.typed + digit })
    await this.#look()
  }

  /** Uses what is under the pointer or has the focus, in order to open or delete a task. */
  async act(id: number, input: 'click' | 'release' | 'Enter'): Promise<void> {
    const { page, judge, log } = this.#setting
    const { control } = input === 'Enter' ? this.screen.focus : this.screen.underPointer
    if (input === 'click') await this.#click()
    if (input === 'Enter') await this.#pressEnter()
    if (input === 'release') {
      log('The user releases the mouse button')
      await page.mouse.up()
    }
    const arrivals = await this.#look()
    judge.checkClick(id, arrivals)
    if (control === 'act') judge.checkEffect(arrivals.length > 0, this.screen)
  }

  /**
   * Sends the work beside a task, and tries once more if that is held. Returns false if a real
   * application would now show another page, as it does after a conflict or an action on ticks.
   */
  async save(id: number, prefersEnter: boolean): Promise<boolean> {
    const { database, judge } = this.#setting
    const { focus, isInTextarea } = this.screen
    const isInField = focus.control === 'note' && !isInTextarea && database.idOf(focus.title) === id
    let arrivals: Arrival[] = []
    if (prefersEnter && isInField) {
      await this.#pressEnter()
      arrivals = await this.#look()
    }
    for (let attempt = 0; attempt < 2 && !arrivals.length; attempt++) {
      // Firefox takes two clicks without a move between them for a double click.
      if (attempt > 0) await this.#setting.page.mouse.move(MARGIN.x, MARGIN.y)
      await this.pointAt(id, 'save')
      await this.#click()
      arrivals = await this.#look()
      judge.checkEffect(arrivals.length > 0, this.screen)
    }
    const [arrival] = arrivals
    if (!arrival) return true
    judge.checkSave(id, arrival, this)
    for (const entry of arrival.entries) this.drafts.delete(entry.id)
    return arrival.isAccepted && !arrival.picked.length
  }

  /** Undoes all edits, and takes the focus out of the list. */
  async undo(): Promise<void> {
    const { page, log } = this.#setting
    for (const id of [...this.ticks]) {
      await this.pointAt(id, 'tick')
      await this.toggleTick(id)
    }
    for (const [id, { typed }] of [...this.drafts]) {
      await this.focusNote(id)
      log(`The user deletes ${typed}`)
      for (const _ of typed) await page.keyboard.press('Backspace')
      this.drafts.delete(id)
      await this.#look()
    }
    log('The user points at the margin')
    await page.mouse.move(MARGIN.x, MARGIN.y)
    if (!this.screen.focus.control) return
    await this.#click()
    await this.#look()
  }

  async #click(): Promise<void> {
    const { page, log } = this.#setting
    log('The user clicks')
    await page.mouse.down()
    await page.mouse.up()
  }

  async #pressEnter(): Promise<void> {
    this.#setting.log('The user presses Enter')
    await this.#setting.page.keyboard.press('Enter')
  }

  /** Reads the screen after an input, and returns the requests that the input has caused. */
  async #look(): Promise<Arrival[]> {
    const { page, application } = this.#setting
    const known = this.screen.requests
    const screen = await page.evaluate(() => oracle.look())
    await application.awaitArrivals(screen.requests)
    this.#see(screen)
    return application.arrivals.slice(known)
  }

  #see(screen: Screen): void {
    this.screen = screen
    this.#setting.judge.checkScreen(screen, this)
  }

  #seeLater(screen: Screen): void {
    const before = this.screen
    this.#setting.log(`Time passes, and then ${screen.hasNotice ? 'the notice shows' : 'no notice shows'}`)
    this.#see(screen)
    this.#setting.judge.checkFocus(before, screen)
  }

  #itemOf(id: number): Item | undefined {
    return this.screen.items.find(({ title }) => this.#setting.database.idOf(title) === id)
  }
}
