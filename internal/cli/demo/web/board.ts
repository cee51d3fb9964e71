import { type Client, defineMutation, defineQuery, type QueryState } from 'tidewire'
import { local, type OutboxView } from 'tidewire/local'
import { byId, make, write } from '../../../server/web/dom.js'

/** A row of the table, as the live query shows it. */
export interface Card {
  readonly id: number
  readonly title: string
  readonly lane: string
  readonly position: number
}

// `tidewire types` writes such definitions from tidewire.yaml. The server has the same in board.go.
const board = defineQuery<object, Card>('board')
const card = { of: 'card', key: ['id'] }
const sets = { title: '$title', lane: '$lane', position: '$position' }
const addCard = defineMutation<Omit<Card, 'id'>>('addCard', { write: { ...card, insert: sets } })
const changeCard = defineMutation<Partial<Card> & Pick<Card, 'id'>>('changeCard', { write: { ...card, update: sets } })
const deleteCard = defineMutation<Pick<Card, 'id'>>('deleteCard', { write: { ...card, delete: true } })

/** What the page writes. */
export const writes = [addCard, changeCard, deleteCard]

const LANES = [
  ['todo', 'To do'],
  ['doing', 'Doing'],
  ['done', 'Done'],
] as const

const MAX_TITLE = 80

/**
 * The board shows the rows of the live query, with what the reader has written and the server has
 * not done yet. It changes nothing itself: a write shows because the rows have it.
 */
export class Board {
  readonly #client: Client
  readonly #lanes: readonly Lane[]
  readonly #section = byId('board', HTMLElement)
  readonly #state = byId('board-state', HTMLElement)
  readonly #refused = byId('board-refused', HTMLElement)
  readonly #cards = new Map<unknown, CardView>()
  #rows: readonly Card[] = []

  constructor(client: Client) {
    this.#client = client
    this.#lanes = LANES.map(([id, name]) => new Lane(id, name, this))
    byId('lanes', HTMLElement).append(...this.#lanes.map(({ element }) => element))
    const query = client.query(board())
    const outbox = local.outbox(client)
    query.subscribe((state) => this.#show(state))
    query.subscribe(() => write(this.#state, stateName(query.getSnapshot(), outbox.getSnapshot())))
    let shown = ''
    outbox.subscribe((box) => {
      write(this.#state, stateName(query.getSnapshot(), box))
      // A button that is replaced loses the focus, and a click in progress.
      const keys = box.failed.map(({ key }) => key).join()
      if (keys !== shown) this.#refused.replaceChildren(...box.failed.map(refusal))
      shown = keys
    })
  }

  #show(state: QueryState<Card>): void {
    this.#section.dataset['kind'] = state.status
    this.#rows = state.rows
    const gone = new Set(this.#cards.keys())
    for (const [index, lane] of this.#lanes.entries()) {
      lane.show(
        this.#in(lane.id).map((row) => {
          // The same while the database has not numbered the card, and after.
          const key = local.keyOf(row)
          gone.delete(key)
          let view = this.#cards.get(key)
          if (!view) this.#cards.set(key, (view = new CardView(row, this)))
          view.show(row, LANES[index - 1]?.[0], LANES[index + 1]?.[0])
          return view.element
        }),
      )
    }
    for (const key of gone) {
      this.#cards.get(key)?.element.remove()
      this.#cards.delete(key)
    }
  }

  #in(lane: string): readonly Card[] {
    return this.#rows.filter((row) => row.lane === lane)
  }

  /** The id of a card on the page: a text, until the database has numbered it. */
  idOf(text: string | undefined): Card['id'] | undefined {
    return this.#rows.find(({ id }) => String(id) === text)?.id
  }

  add(title: string, lane: string): void {
    this.#client.mutate(addCard({ title, lane, position: this.#place(lane) })).accepted.catch(() => {})
  }

  rename(id: number, title: string): void {
    this.#client.mutate(changeCard({ id, title })).accepted.catch(() => {})
  }

  /** Moves a card to the end of a lane, or before another card. */
  move(id: number, lane: string, before?: number): void {
    this.#client.mutate(changeCard({ id, lane, position: this.#place(lane, before, id) })).accepted.catch(() => {})
  }

  remove(id: number): void {
    this.#client.mutate(deleteCard({ id })).accepted.catch(() => {})
  }

  /** A position between two cards, or behind the last. */
  #place(lane: string, before?: number, moved?: number): number {
    const others = this.#in(lane).filter(({ id }) => id !== moved)
    const index = others.findIndex(({ id }) => id === before)
    const [left, right] = index < 0 ? [others.at(-1), undefined] : [others[index - 1], others[index]]
    return right ? ((left?.position ?? right.position - 2) + right.position) / 2 : (left?.position ?? 0) + 1
  }
}

/** A write that was refused, until somebody tries it again or gives it up. */
function refusal({ name, input, error, retry, discard }: OutboxView['failed'][number]): HTMLElement {
  const { title } = input as Partial<Card>
  const item = make('li', '', `${name === 'addCard' ? `“${title}” was not added` : 'Not saved'}: ${error.message} `)
  for (const [text, act] of [['Try again', () => retry()], ['Discard', discard]] as const) {
    const button = make('button', 'tiny text', text)
    button.type = 'button'
    button.addEventListener('click', act)
    item.append(button)
  }
  return item
}

class Lane {
  readonly id: string
  readonly element = make('section', 'lane')
  readonly #list = make('ol', 'cards')
  readonly #count = make('span', 'number')

  constructor(id: string, name: string, board: Board) {
    this.id = id
    const title = make('h3', '', `${name} `)
    title.append(this.#count)
    const form = make('form')
    const field = make('input', 'quiet')
    field.id = `add-${id}`
    field.placeholder = 'Add a card'
    field.maxLength = MAX_TITLE
    field.setAttribute('aria-label', `Add a card to ${name}`)
    field.autocomplete = 'off'
    form.append(field)
    form.addEventListener('submit', (event) => {
      event.preventDefault()
      const title = field.value.trim()
      field.value = ''
      if (title) board.add(title, id)
    })
    this.element.dataset['lane'] = id
    this.element.append(title, this.#list, form)

    this.element.addEventListener('dragover', (event) => {
      if (event.dataTransfer?.types.includes(CARD_TYPE)) event.preventDefault()
    })
    this.element.addEventListener('drop', (event) => {
      const dragged = board.idOf(event.dataTransfer?.getData(CARD_TYPE))
      if (dragged === undefined) return
      event.preventDefault()
      const before = [...this.#list.children].find((card) => {
        const { top, height } = card.getBoundingClientRect()
        return event.clientY < top + height / 2
      }) as HTMLElement | undefined
      const next = board.idOf(before?.dataset['card'])
      if (next !== dragged) board.move(dragged, id, next)
    })
  }

  show(cards: readonly HTMLElement[]): void {
    for (const [index, card] of cards.entries()) {
      // Moved only when it has to: a moved element loses focus.
      if (this.#list.children[index] !== card) this.#list.insertBefore(card, this.#list.children[index] ?? null)
    }
    write(this.#count, String(cards.length))
  }
}

const CARD_TYPE = 'application/x-tidewire-card'

class CardView {
  readonly element = make('li', 'item')
  readonly #field = make('input', 'quiet')
  readonly #left = make('button', 'tiny', '‹')
  readonly #right = make('button', 'tiny', '›')
  readonly #remove = make('button', 'tiny', '×')
  #row: Card | undefined
  #lanes: readonly (string | undefined)[] = []

  constructor({ id: name }: Card, board: Board) {
    // A new card has another id once the database has numbered it.
    const id = () => (this.#row as Card).id
    const grip = make('span', 'grip', '⠿')
    grip.draggable = true
    grip.title = 'Drag'
    grip.setAttribute('aria-hidden', 'true')
    grip.addEventListener('dragstart', (event) => {
      event.dataTransfer?.setData(CARD_TYPE, String(id()))
      event.dataTransfer?.setDragImage(this.element, 8, 8)
    })
    const field = this.#field
    field.id = `card-${name}`
    field.maxLength = MAX_TITLE
    field.autocomplete = 'off'
    field.spellcheck = false
    field.setAttribute('aria-label', 'Title')
    field.addEventListener('change', () => {
      const title = field.value.trim()
      if (title && title !== this.#row?.title) board.rename(id(), title)
      else this.#restore()
    })
    // What came while the reader was writing is shown when the field is left.
    field.addEventListener('blur', () => setTimeout(() => this.#restore()))
    field.addEventListener('keydown', (event) => {
      if (event.key === 'Escape') this.#restore()
      if (event.key === 'Escape' || event.key === 'Enter') field.blur()
    })
    this.#left.id = `card-${name}-left`
    this.#right.id = `card-${name}-right`
    this.#remove.id = `card-${name}-remove`
    for (const [index, button] of [this.#left, this.#right].entries()) {
      button.type = 'button'
      button.addEventListener('click', () => {
        const lane = this.#lanes[index]
        if (lane) board.move(id(), lane)
      })
    }
    this.#remove.type = 'button'
    this.#remove.addEventListener('click', () => board.remove(id()))
    this.element.append(grip, field, this.#left, this.#right, this.#remove)
  }

  show(row: Card, left: string | undefined, right: string | undefined): void {
    this.#lanes = [left, right]
    this.#left.disabled = !left
    this.#right.disabled = !right
    if (row === this.#row) return // unchanged rows are the same objects
    this.#row = row
    this.element.dataset['card'] = String(row.id)
    this.#left.setAttribute('aria-label', `Move ${row.title} left`)
    this.#right.setAttribute('aria-label', `Move ${row.title} right`)
    this.#remove.setAttribute('aria-label', `Delete ${row.title}`)
    if (document.activeElement !== this.#field) this.#restore()
  }

  #restore(): void {
    const title = this.#row?.title ?? ''
    if (this.#field.value !== title) this.#field.value = title
    this.#field.title = title
  }
}

function stateName({ status, error }: QueryState<Card>, { pending, durable }: OutboxView): string {
  const waiting = pending.length && `${pending.length} ${pending.length > 1 ? 'changes wait' : 'change waits'} for the server${durable ? '' : ': keep this page open'}`
  switch (status) {
    case 'live':
      return ''
    case 'idle':
      return 'not followed'
    case 'loading':
      return 'loading'
    case 'stale':
      return waiting || 'as it was: waiting for the server'
    case 'refused':
      return `refused: ${error?.code}`
    default:
      return status satisfies never
  }
}
