// Decides whether a page has harmed its user. It knows the database, the screen, what the user has
// done and the requests that have arrived, and nothing about how the script merges.
import type { Application, Arrival, Shown } from './application.js'
import type { Database } from './database.js'
import type { Item, Screen } from './in-page.js'

export type Kind = 'wrong record' | 'lost input' | 'silently stale'

/** The first harm ends a run, since the user's intentions no longer fit the page after it. */
export class Harm extends Error {
  readonly kind: Kind

  constructor(kind: Kind, message: string) {
    super(message)
    this.kind = kind
  }
}

/** Text that the user has appended to a task's note, and has not saved. */
export interface Draft {
  /** The last version of the task that the user had seen before the first key. */
  readonly version: number
  /** Digits that the user has typed nowhere else. */
  readonly typed: string
}

/** The user's unsaved work, by the ids of the tasks. */
export interface Work {
  readonly drafts: ReadonlyMap<number, Draft>
  readonly ticks: ReadonlySet<number>
}

/** Each method whose name begins with `check` throws a `Harm` if it finds one. */
export class Judge {
  readonly #database: Database
  readonly #application: Application
  /** The rows that have been the same in every response so far. */
  #unchanged: Shown[]

  constructor(database: Database, application: Application) {
    this.#database = database
    this.#application = application
    this.#unchanged = application.shown()
  }

  /** Checks that each task shows once, with the user's work and the scripts' nodes beside it. */
  checkScreen(screen: Screen, { drafts, ticks }: Work): void {
    const ids = screen.items.map((item) => this.#idOf(item))
    const double = ids.find((id, place) => ids.indexOf(id) !== place)
    if (double) throw new Harm('wrong record', `${this.#nameOf(double)} shows twice`)

    for (const [id, { typed }] of drafts) {
      const holders = screen.items.filter(({ note }) => note?.includes(typed)).map((item) => this.#idOf(item))
      const other = holders.find((holder) => holder !== id)
      const subject = `the text for ${this.#nameOf(id)}`
      if (other) throw new Harm('wrong record', `${subject} stands beside ${this.#nameOf(other)}`)
      if (!holders.length) throw new Harm('lost input', `${subject} is gone`)
    }
    const ticked = screen.items.filter(({ isTicked }) => isTicked).map((item) => this.#idOf(item))
    this.#checkTicks(ticked, ticks, 'on the screen')
    this.#checkDecorations(screen)
  }

  /** Checks the focus across a time in which the user did nothing. A button may lose the focus. */
  checkFocus({ focus: before }: Screen, { focus: after }: Screen): void {
    const [from, to] = [this.#idOf(before), this.#idOf(after)]
    if (from && to && from !== to) {
      throw new Harm('wrong record', `the focus went from ${this.#nameOf(from)} to ${this.#nameOf(to)}`)
    }
    if (before.control === 'note' && after.control !== 'note') {
      throw new Harm('lost input', `the field of ${this.#nameOf(from)} lost the focus`)
    }
  }

  /** Checks that a page which has had time to refresh is current, or says that it is not. */
  checkFreshness(screen: Screen, work: Work): void {
    if (screen.hasNotice || this.isCurrent(screen, work)) return
    const [shown, stored] = this.#linesOf(screen, work)
    throw new Harm('silently stale', `the screen has [${shown}], and the server [${stored}]`)
  }

  /** Reports whether the screen equals the server's, apart from the user's work. */
  isCurrent(screen: Screen, work: Work): boolean {
    const [shown, stored] = this.#linesOf(screen, work)
    return shown === stored
  }

  /** Checks that a click has acted on the task at which it was aimed, if on any. */
  checkClick(id: number | undefined, arrivals: readonly Arrival[]): void {
    const other = arrivals.flatMap(({ entries }) => entries).find((entry) => entry.id !== id)
    if (other) throw new Harm('wrong record', `a click for ${this.#nameOf(id)} acted on ${this.#nameOf(other.id)}`)
  }

  /** Checks that a click on a control has had an effect, or that the notice says why not. */
  checkEffect(hasEffect: boolean, screen: Screen): void {
    if (!hasEffect && !screen.hasNotice) throw new Harm('lost input', 'a click did nothing, and no notice shows')
  }

  /** Checks a request that was meant to send the work beside one task, and perhaps more work. */
  checkSave(id: number, { entries, picked }: Arrival, { drafts, ticks }: Work): void {
    for (const [owner, { typed, version }] of drafts) {
      const entry = entries.find(({ note }) => note?.includes(typed))
      const subject = `the text for ${this.#nameOf(owner)}`
      if (!entry && owner === id) throw new Harm('lost input', `${subject} was not sent`)
      if (!entry) continue
      if (entry.id !== owner) throw new Harm('wrong record', `${subject} was sent for ${this.#nameOf(entry.id)}`)
      if (entry.version > version) {
        throw new Harm('wrong record', `${subject} was typed at version ${version}, and sent with ${entry.version}`)
      }
    }
    this.#checkTicks(picked, ticks, 'in the request')
  }

  #checkTicks(found: readonly (number | undefined)[], ticks: Work['ticks'], where: string): void {
    const stray = found.find((id) => id && !ticks.has(id))
    if (stray) throw new Harm('wrong record', `${this.#nameOf(stray)} has another task's tick ${where}`)
    const missing = [...ticks].find((id) => !found.includes(id))
    if (missing) throw new Harm('lost input', `${this.#nameOf(missing)} lacks its tick ${where}`)
  }

  /** A row whose HTML has changed may be replaced, and then loses what a script has added to it. */
  #checkDecorations({ decorations }: Screen): void {
    const shown = this.#application.shown()
    this.#unchanged = this.#unchanged.filter((old) =>
      shown.some(({ markup, column }) => markup === old.markup && column === old.column),
    )
    for (const { task } of this.#unchanged) {
      if (decorations.some(({ addedTo, beside }) => addedTo === task.title && beside !== addedTo)) {
        throw new Harm('lost input', `a script's node has left ${this.#nameOf(task.id)}, which is unchanged`)
      }
    }
  }

  /** Describes the screen without the user's typing, and the page that the server would send. */
  #linesOf({ items }: Screen, { drafts }: Work): [shown: string, stored: string] {
    const line = (...parts: (string | undefined)[]) => parts.filter(Boolean).join(' / ')
    const hasNotes = items.some(({ note }) => note !== undefined)
    const shown = items.map((item) => {
      const note = item.note?.replace(drafts.get(this.#idOf(item) ?? 0)?.typed ?? '', '')
      return line(item.column, item.title, item.age, note)
    })
    const stored = this.#application
      .shown()
      .map(({ task, age, column }) => line(column, task.title, age, hasNotes ? task.note : undefined))
    return [shown.join(', '), stored.join(', ')]
  }

  #idOf({ title }: Pick<Item, 'title'>): number | undefined {
    return this.#database.idOf(title)
  }

  #nameOf(id: number | undefined): string {
    return this.#database.nameOf(id)
  }
}
