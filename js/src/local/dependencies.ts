import { isTemporary, keep, parseName, renamed, temporaries } from '../mutation/keys.js'
import type { SharedQuery } from '../query/shared-query.js'
import { TidewireError } from '../util/error.js'
import type { Store } from './store.js'
import type { Update } from './types.js'
import type { Write } from './write.js'

/** Tracks which writes and queries depend on records that only have a temporary key. */
export class Dependencies {
  readonly #store: Store
  /** Record names by temporary key: of pending creates, and of the newest that are over. */
  #pending = new Map<string, string>()
  readonly #ended = new Map<string, string>()
  #writes: readonly Write[] = []

  constructor(store: Store) {
    this.#store = store
  }

  /** The records that a new write creates, and those that it needs. */
  _of({ _touched, _write, _steps }: Update): { needs: string[]; creates: string[] } {
    const creates = [...new Set(_steps?._creates)]
    const needs = new Set(_steps?._needs.filter((name) => !creates.includes(name)))
    for (const [name, { row, _columns }] of _steps ? [] : _touched) {
      if (row && !_columns) creates.push(name)
      else needs.add(name)
    }
    for (const id of temporaries(_write.input)) {
      const name = this.#pending.get(id) ?? this.#ended.get(id)
      if (name && !creates.includes(name)) needs.add(name)
    }
    this.#note(creates)
    return { needs: [...needs], creates }
  }

  /** Whether a pending write creates the record with a temporary key. */
  _isPending(id: string): boolean {
    return this.#pending.has(id)
  }

  /** A query's input with real keys, or undefined while it still has a temporary one. */
  _resolve(input: unknown): unknown {
    const resolved = renamed(input, this.#store._keyOf)
    return temporaries(resolved).length ? undefined : resolved
  }

  /** Takes the pending writes, and rejects queries that wait for a key which will not come. */
  _sync(writes: readonly Write[], queries: readonly SharedQuery[]): void {
    if (writes !== this.#writes) {
      const before = this.#pending
      this.#writes = writes
      this.#pending = new Map()
      for (const { creates = [] } of writes) this.#note(creates)
      for (const [id, name] of before) if (!this.#pending.has(id)) keep(this.#ended, id, name)
    }
    const lost = (id: string) => this.#ended.has(id) && !this.#pending.has(id) && this.#store._keyOf(id) === id
    for (const query of queries) {
      if (query._blocked && query.getSnapshot().status === 'loading' && temporaries(query._input).some(lost)) {
        query._refuse(new TidewireError('RECORD_GONE', { cause: 'the input refers to a record that was not created' }))
      }
    }
  }

  #note(creates: readonly string[]): void {
    for (const name of creates) {
      const { id } = parseName(name)
      // A later record with the same key only refers to the first.
      if (isTemporary(id) && !this.#pending.has(id)) this.#pending.set(id, name)
    }
  }
}
