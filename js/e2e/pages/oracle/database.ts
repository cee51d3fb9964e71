// The oracle's model of an application's records, and of the colleagues who change them.
import type { Dice } from './dice.js'

export const COLUMNS = ['To do', 'Doing', 'Done'] as const
const AUTHORS = ['ada', 'bob'] as const
const PROJECTS = ['north', 'south'] as const
const SYLLABLES = ['ba', 'de', 'fi', 'go', 'ku', 'la', 'me', 'ni', 'po', 'ru', 'sa', 'te'] as const
/** A longer list would reach the part of the window where the notice lies. */
const MOST_TASKS = 8

export interface Task {
  readonly id: number
  readonly author: string
  readonly project: string
  readonly createdAt: number
  /** No other task has ever had this word, so the visible text says which task a row shows. */
  title: string
  /** The value of the task's text field. It has no digits until the user types one. */
  note: string
  version: number
  column: string
}

/** The tasks of one run. */
export class Database {
  /** The tasks, in the order in which pages list them. */
  readonly tasks: Task[] = []
  /** The time, which passes with each change by colleagues. */
  minute = 0

  readonly #dice: Dice
  readonly #words = new Set<string>()
  readonly #idsByTitle = new Map<string, number>()
  /** Every version that a task has had, the newest first. */
  readonly #history: Readonly<Task>[] = []
  #lastId: number

  constructor(dice: Dice) {
    this.#dice = dice
    this.#lastId = dice.between(0, 20)
    for (let left = dice.between(1, 6); left > 0; left--) {
      this.#insert(0)
      this.minute += dice.between(1, 3)
    }
  }

  /** Returns the id of the task that has or once had a title. */
  idOf(title: string | undefined): number | undefined {
    return this.#idsByTitle.get(title ?? '')
  }

  /** Names a task in a report, even after it was deleted. */
  nameOf(id: number | undefined): string {
    const task = this.#history.find((one) => one.id === id)
    return task ? `${task.title} (${id})` : 'no task'
  }

  /** Returns the last version in which a task had a note, or 0. */
  lastVersionWith(id: number, note: string): number {
    return this.#history.find((one) => one.id === id && one.note === note)?.version ?? 0
  }

  delete(id: number): void {
    const place = this.tasks.findIndex((task) => task.id === id)
    if (place >= 0) this.tasks.splice(place, 1)
  }

  /** Saves a note, and reports whether it did. It refuses an outdated version. */
  save(id: number, version: number, note: string): boolean {
    const task = this.tasks.find((one) => one.id === id)
    if (task?.version !== version) return false
    if (task.note !== note) this.#update(task, { note })
    return true
  }

  /**
   * Makes a colleague's change to one of the first `shown` tasks, and describes it. It prefers the
   * task on which the user is working, since most harm needs both to meet.
   */
  change(shown: number, usersId?: number): string {
    const dice = this.#dice
    const usersTask = this.tasks.find(({ id }) => id === usersId)
    const task = usersTask && dice.chance(0.4) ? usersTask : dice.pick(this.tasks.slice(0, shown))
    const kind = dice.pick(['insert', 'insert', 'delete', 'delete', 'rename', 'annotate', 'reorder', 'move', 'touch'])
    if (!task || (kind === 'insert' && this.tasks.length < MOST_TASKS)) {
      const place = dice.chance(0.6) ? 0 : dice.between(0, this.tasks.length)
      return `inserts ${this.nameOf(this.#insert(place))} at ${place}`
    }
    const name = this.nameOf(task.id)
    switch (kind) {
      case 'insert':
      case 'delete':
        this.delete(task.id)
        return `deletes ${name}`
      case 'rename':
        this.#update(task, { title: this.#newWord() })
        return `renames ${name} to ${task.title}`
      case 'annotate':
        this.#update(task, { note: this.#newWord() })
        return `changes the note of ${name} to ${task.note}`
      case 'reorder': {
        this.delete(task.id)
        const place = dice.between(0, this.tasks.length)
        this.tasks.splice(place, 0, task)
        return `puts ${name} at ${place}`
      }
      case 'move':
        this.#update(task, { column: dice.pick(COLUMNS) })
        return `moves ${name} to the column ${task.column}`
      case 'touch':
        this.#update(task, {})
        return `raises the version of ${name}`
    }
  }

  #insert(place: number): number {
    const task: Task = {
      id: ++this.#lastId,
      author: this.#dice.pick(AUTHORS),
      project: this.#dice.pick(PROJECTS),
      createdAt: this.minute,
      title: this.#newWord(),
      note: this.#dice.chance(0.3) ? '' : this.#newWord(),
      version: 0,
      column: this.#dice.pick(COLUMNS),
    }
    this.tasks.splice(place, 0, task)
    this.#update(task, {})
    return task.id
  }

  #update(task: Task, values: Partial<Task>): void {
    Object.assign(task, values)
    task.version++
    this.#idsByTitle.set(task.title, task.id)
    this.#history.unshift({ ...task })
  }

  #newWord(): string {
    for (;;) {
      const word = Array.from({ length: 3 }, () => this.#dice.pick(SYLLABLES)).join('')
      if (this.#words.has(word)) continue
      this.#words.add(word)
      return word
    }
  }
}
