// One run of the oracle: a page, and a few rounds in which the user and colleagues work at once.
import type { Tab } from '../stage.js'
import { Application } from './application.js'
import { Database } from './database.js'
import { Dice } from './dice.js'
import type { Control, PageOracle } from './in-page.js'
import { Harm, Judge } from './judge.js'
import { TEMPLATES, type Template } from './templates.js'
import { MARGIN, type Setting, User } from './user.js'

declare const oracle: PageOracle

const ROUNDS = 3

export interface Outcome {
  readonly seed: number
  readonly template: string
  readonly steps: string[]
  harm?: Harm
  /** How often colleagues changed the screen of a user who had no edits and was in no field. */
  idle: number
  /** How many of the idle screens then equalled the server's. */
  merged: number
}

/** What the user does around a change by colleagues. */
interface Scene {
  /** The control that the scene needs. */
  readonly control: Control
  /** `change` makes the colleagues' change. The task has that control. */
  play(user: User, id: number, change: () => void): Promise<void>
}

const SCENES: readonly Scene[] = [
  {
    // The user ticks a box.
    control: 'tick',
    async play(user, id, change) {
      await user.pointAt(id, 'tick')
      await user.toggleTick(id)
      change()
      await user.wait(true)
    },
  },
  {
    // The user ticks a box just after the merge, too soon to have seen it.
    control: 'tick',
    async play(user, id, change) {
      await user.pointAt(id, 'tick')
      change()
      await user.waitForMerge()
      await user.toggleTick(id)
      await user.wait(false)
    },
  },
  {
    // The user types before the change.
    control: 'note',
    async play(user, id, change) {
      await user.focusNote(id)
      await user.type(id)
      change()
      await user.wait(true)
    },
  },
  {
    // The user only has the focus in a field, and types after the change.
    control: 'note',
    async play(user, id, change) {
      await user.focusNote(id)
      change()
      await user.wait(true)
      await user.type(id)
    },
  },
  {
    // The user clicks a button just after the merge, too soon to have seen it.
    control: 'act',
    async play(user, id, change) {
      await user.pointAt(id, 'act')
      change()
      await user.waitForMerge()
      await user.act(id, 'click')
      await user.wait(true)
    },
  },
  {
    // The user rests the pointer on a button, and later clicks the button that is there by then.
    control: 'act',
    async play(user, id, change) {
      await user.pointAt(id, 'act')
      change()
      await user.wait(true)
      const seen = user.taskUnderPointer('act')
      if (!seen || user.edited.includes(seen)) return
      await user.act(seen, 'click')
      await user.wait(true)
    },
  },
  {
    // The change comes between the press and the release of the mouse button.
    control: 'act',
    async play(user, id, change) {
      await user.pointAt(id, 'act')
      await user.waitPressed(change)
      await user.act(id, 'release')
      await user.wait(true)
    },
  },
  {
    // The user has the focus on a button, and presses Enter after the change.
    control: 'act',
    async play(user, id, change) {
      await user.focusButton(id)
      change()
      await user.wait(true)
      if (user.screen.focus.control !== 'act') return
      await user.act(id, 'Enter')
      await user.wait(true)
    },
  },
]

/** Consecutive seeds take the templates in turn. */
export const templateOf = (seed: number) => TEMPLATES[seed % TEMPLATES.length] as Template

class Run {
  readonly outcome: Outcome
  readonly #tab: Tab
  readonly #dice: Dice
  readonly #setting: Setting

  constructor(tab: Tab, seed: number, inPage: string) {
    const template = templateOf(seed)
    this.outcome = { seed, template: template.name, steps: [], idle: 0, merged: 0 }
    this.#tab = tab
    this.#dice = new Dice(seed)
    const database = new Database(this.#dice)
    const application = new Application(database, template, this.#dice, inPage)
    const judge = new Judge(database, application)
    this.#setting = { page: tab.page, database, application, judge, log: (step) => this.outcome.steps.push(step) }
  }

  async play(): Promise<void> {
    const user = await this.#load()
    for (let round = 0; round < ROUNDS; round++) {
      await this.#playRound(user)
      const id = this.#dice.pick(user.tasksWith('save').filter((one) => user.edited.includes(one)))
      if (!id || this.#dice.chance(0.5)) continue
      const staysOnPage = await user.save(id, this.#dice.chance(0.3))
      if (!staysOnPage) return
      await user.wait(true)
    }
    if (user.isIdle) return
    await user.undo()
    await user.wait(false)
  }

  async #load(): Promise<User> {
    const { page, database, application, log } = this.#setting
    const names = application.shown().map(({ task }) => database.nameOf(task.id))
    log(`The page shows ${names.join(', ')}, with the scripts ${JSON.stringify(application.scripts)}`)
    this.#tab.app = application.router
    // Where the last run has left the pointer must not matter to this one.
    await page.mouse.move(MARGIN.x, MARGIN.y)
    await page.goto(`${this.#tab.url}/lists/${this.outcome.seed}`)
    return new User(this.#setting, await page.evaluate((scripts) => oracle.age(scripts), application.scripts))
  }

  async #playRound(user: User): Promise<void> {
    // A user does not delete a task beside which there is unsaved work.
    const tasksFor = (control: Control) =>
      user.tasksWith(control).filter((id) => control !== 'act' || !user.edited.includes(id))
    const controls = (['tick', 'note', 'act'] as const).filter((one) => tasksFor(one).length > 0)
    const control = this.#dice.chance(0.35) ? undefined : this.#dice.pick(controls)
    const scene = this.#dice.pick(SCENES.filter((one) => one.control === control))
    const id = scene && this.#dice.pick(tasksFor(scene.control))
    if (scene && id) await scene.play(user, id, () => this.#change(id))
    else await this.#watch(user)
  }

  /** Plays a round in which the user does nothing, and counts the screen if the user is idle. */
  async #watch(user: User): Promise<void> {
    const { judge } = this.#setting
    this.#change()
    const counts = user.isIdle && !judge.isCurrent(user.screen, user)
    if (counts) this.outcome.idle++
    await user.wait(true)
    if (counts && judge.isCurrent(user.screen, user)) this.outcome.merged++
  }

  #change(usersId?: number): void {
    const { database, application, log } = this.#setting
    database.minute++
    for (let left = this.#dice.pick([1, 1, 2, 3]); left > 0; left--) {
      log(`A colleague ${database.change(application.limit, usersId)}`)
    }
  }
}

/** Plays the run of a seed in a tab, until it ends or does harm. `inPage` bundles in-page.ts. */
export async function play(tab: Tab, seed: number, inPage: string): Promise<Outcome> {
  const run = new Run(tab, seed, inPage)
  try {
    await run.play()
  } catch (error) {
    if (!(error instanceof Harm)) throw new Error(`the run failed: ${describeRun(run.outcome)}`, { cause: error })
    run.outcome.harm = error
  }
  return run.outcome
}

export function describeRun({ seed, template, harm, steps }: Outcome): string {
  const verdict = harm ? `: ${harm.kind}: ${harm.message}` : ''
  return [`Seed ${seed}, ${template}${verdict}`, ...steps].join('\n  ')
}
