// The server of one run. It renders the database through a template, and records what arrives.
import { EventEmitter, once } from 'node:events'
import express, { type Request, type Response } from 'express'
import { sendPage } from '../stage.js'
import { COLUMNS, type Database, type Task } from './database.js'
import type { Dice } from './dice.js'
import type { Scripts } from './in-page.js'
import { type Row, STYLE, type Template } from './templates.js'

/** What a request has said about one task. */
export interface Entry {
  readonly id: number
  readonly version: number
  readonly note: string | undefined
}

/** A request that the user has caused. */
export interface Arrival {
  readonly verb: string
  readonly entries: readonly Entry[]
  /** The ids of the tasks whose ticks were sent. */
  readonly picked: readonly number[]
  readonly isAccepted: boolean
}

/** A task as a new load of the page would show it. */
export interface Shown {
  readonly task: Readonly<Task>
  readonly age: string | undefined
  readonly column: string | undefined
  /** The row's HTML, without the token. */
  readonly markup: string
}

export class Application {
  readonly router = express.Router()
  readonly arrivals: Arrival[] = []
  readonly scripts: Scripts
  /** The most tasks that the page shows. */
  readonly limit: number

  readonly #database: Database
  readonly #template: Template
  readonly #showsAge: boolean
  readonly #events = new EventEmitter()
  #responses = 0

  /** `inPage` is the bundle of in-page.ts. */
  constructor(database: Database, template: Template, dice: Dice, inPage: string) {
    this.#database = database
    this.#template = template
    this.#showsAge = dice.chance(0.3)
    this.limit = template.limit ?? dice.pick([5, Infinity])
    this.scripts = {
      rebinds: dice.chance(0.5),
      decorates: dice.pick(['never', 'never', 'at load', 'later']),
      wraps: dice.pick(['nothing', 'titles', 'fields', 'list']),
    }
    const head = `${STYLE}${template.head ?? ''}<link rel="icon" href="data:,"><script src="/in-page.js"></script>
      <script>oracle.start(${JSON.stringify(this.scripts)})</script>`
    this.router.get('/in-page.js', (_, res) => void res.type('js').set('Cache-Control', 'max-age=600').send(inPage))
    this.router.get('/lists/:seed', (_, res) => sendPage(res, this.#body(), { head }))
    this.router.all('/tasks{/:id}/:verb', (req, res) => this.#receive(req, res))
  }

  /** Returns the tasks of the page, in the order of the document. */
  shown(): Shown[] {
    const { hasColumns, row: render } = this.#template
    const rows = this.#rows('')
    const ordered = hasColumns ? COLUMNS.flatMap((name) => rows.filter(({ column }) => column === name)) : rows
    return ordered.map((row) => ({
      task: row,
      age: this.#ageOf(row),
      column: hasColumns ? row.column : undefined,
      markup: render(row),
    }))
  }

  /** Waits until so many requests have arrived in this run. */
  async awaitArrivals(count: number): Promise<void> {
    while (this.arrivals.length < count) await once(this.#events, 'arrival')
  }

  #ageOf(task: Task): string | undefined {
    return this.#showsAge ? `${this.#database.minute - task.createdAt} minutes ago` : undefined
  }

  #rows(token: string): Row[] {
    return this.#database.tasks.slice(0, this.limit).map((task, place) => {
      const age = this.#ageOf(task)
      const text = `<span class="title">${task.title}</span>${age ? `<span class="age">${age}</span>` : ''}`
      return { ...task, place, text, token }
    })
  }

  #body(): string {
    const token = `<input type="hidden" name="csrf_token" value="secret${++this.#responses}">`
    const rows = this.#rows(token)
    const render = (column?: string) =>
      rows
        .filter((row) => !column || row.column === column)
        .map(this.#template.row)
        .join('\n')
    return `<main><h1>Tasks</h1>${this.#template.list(render, token)}</main>`
  }

  /** The status 204 keeps the page, so a run goes on after a link or a plain form. */
  #receive(req: Request, res: Response): void {
    const verb = String(req.params.verb)
    const { entries, picked } = parse({ ...req.body, ...req.params })
    let isAccepted = true
    for (const { id, version, note } of entries) {
      if (verb === 'delete') this.#database.delete(id)
      if (verb === 'save' && !this.#database.save(id, version, note ?? '')) isAccepted = false
    }
    // With an empty response, htmx removes the row itself.
    res.status(req.get('HX-Request') ? 200 : 204).end()
    this.arrivals.push({ verb, entries, picked, isAccepted })
    this.#events.emit('arrival')
  }
}

/** Reads the fields of one task, or of a formset, whose names have prefixes such as `form-0-`. */
function parse(fields: Record<string, string | undefined>): Pick<Arrival, 'entries' | 'picked'> {
  const entries: Entry[] = []
  const picked = [fields.picked ?? []].flat().map(Number)
  for (const [name, value] of Object.entries(fields)) {
    const prefix = /^(form-\d+-|)(?:id|pk)$/.exec(name)?.[1]
    if (prefix === undefined) continue
    const id = Number(value)
    entries.push({ id, version: Number(fields[`${prefix}version`]), note: fields[`${prefix}note`] })
    if (fields[`${prefix}picked`]) picked.push(id)
  }
  return { entries, picked }
}
