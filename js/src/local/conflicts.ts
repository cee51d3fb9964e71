import type { Columns, Tx } from '../definitions/tx.js'
import { comparedColumns, pick } from '../mutation/conflict.js'
import { nameOf, parseName, renamed } from '../mutation/keys.js'
import type { Answer } from '../mutation/request.js'
import type { AnyOptions } from '../mutation/types.js'
import { idOf } from '../query/included.js'
import { canonical } from '../util/checksum.js'
import { named } from './named.js'
import type { Overlay } from './overlay.js'
import type { Touch } from './store.js'
import type { Update } from './types.js'
import type { Write } from './write.js'

/** Maintains `before`, the values that the server compares, so that only others' edits conflict. */
export class Conflicts {
  readonly #overlay: Overlay
  /** What writes were predicted to change, by response: storage may outlast the update. */
  readonly #predicted = new WeakMap<Answer, ReadonlyMap<string, Touch>>()

  constructor(overlay: Overlay) {
    this.#overlay = overlay
  }

  /** For a new write: the server's values that the user has seen, beneath pending writes. */
  _baseline(options: AnyOptions, { _touched, _write }: Update): Columns | undefined {
    const [[name = '', touch] = []] = _touched
    const shown = touch?._before
    const { conflict, write, _extends, _basis } = options
    if (conflict && write && _basis && !touch) {
      // No query holds the record, as when a draft is saved after a reload.
      const values = this.#predictUnseen(_write, nameOf(write.of, idOf(write.key, _write.input as Columns)))
      const changed = Object.keys(values).filter((column) => values[column] !== undefined)
      return pick(_basis, comparedColumns(options, changed))
    }
    // An added `local` function may change other records than the one that the server compares.
    const own = (_extends || _touched.size > 1) && write && nameOf(write.of, idOf(write.key, _write.input as Columns))
    if (!conflict || !shown || (own ? own !== name : _touched.size > 1)) return undefined
    const beneath = (column: string) => {
      const hasChanged = _basis && column in _basis && canonical(_basis[column]) !== canonical(shown[column])
      if (hasChanged) return _basis[column]
      for (const { _write, _touched } of this.#overlay._pendingOn(name)) {
        const before = { ..._touched.get(name)?._before, ...(_write.needs?.[0] === name && _write.before) }
        if (column in before) return before[column]
      }
      return shown[column]
    }
    return Object.fromEntries(comparedColumns(options, Object.keys(shown)).map((column) => [column, beneath(column)]))
  }

  /** For the retry of a lost conflict: the values that the user sees now. */
  _rebase({ needs: [name = ''] = [], before = {} }: Write): Columns {
    const { of, id } = parseName(name)
    return pick(this.#overlay._store._server(of, id) ?? {}, Object.keys(before))
  }

  /** Updates a waiting write after an earlier one was applied: its keys, and its `before`. */
  _correct(write: Write, applied: Write, answer: Answer): Write {
    const waiting = withRealKeys(write, applied, answer)
    const { before, needs: [name = ''] = [] } = waiting
    // The user has not seen a merged value, so a later write must be merged with it too.
    if (!before || answer.conflict || applied.merges) return waiting
    // A lookup lets the page show a new row before the response, with later edits of others.
    const isNew = applied.findable && [...named(applied, answer).values()].some(({ of, id }) => nameOf(of, id) === name)
    if (isNew && write.needs?.[0] === name && write.at > (applied.sentAt as number)) return waiting
    const touched = this.#predicted.get(answer) ?? this.#overlay._updates.get(applied.key)?._touched
    if (touched) this.#predicted.set(answer, touched)
    const predicted = touched?.get(name)
    // Several steps may have written the record.
    const record = answer.records?.filter(({ of, id }) => nameOf(of, id) === name).pop() ?? predicted
    if (!record) return waiting
    const sets = applied.needs?.[0] === name ? applied.sets : undefined
    const written = (column: string) =>
      predicted?._columns?.has(column) ?? sets?.includes(column) ?? column in (applied.before ?? before)
    // A repeated response has no row. Without the predicted one, this write would go unchecked.
    const row = record.row ?? answer.row ?? (isNew ? undefined : predicted?.row) ?? this.#predictUnseen(applied, name)
    const values = Object.entries(before).map(([column, value]) => [column, written(column) ? row[column] : value])
    return { ...waiting, before: Object.fromEntries(values) }
  }

  /** The values that a write sets in a record which no query holds, as after a reload. */
  #predictUnseen(write: Update['_write'], name: string): Columns {
    const row = {}
    const update: Tx['update'] = (of, id, change) => {
      if (nameOf(of, id) === name && typeof change === 'object') Object.assign(row, change)
    }
    const now = new Date(write.at).toISOString()
    try {
      this.#overlay._predict(write)._run({ now, get: () => undefined, insert: update, update, delete() {} })
    } catch {
      // It may need the record. Columns without a value are not compared.
    }
    return row
  }
}

function withRealKeys(write: Write, applied: Write, answer: Answer): Write {
  const keys = named(applied, answer)
  if (!keys.size) return write
  // A record's name holds its key as JSON, perhaps as one column of several.
  const rename = (name: string) =>
    [...keys].reduce((name, [temporary, { id }]) => name.replaceAll(`"${temporary}"`, () => JSON.stringify(id)), name)
  const { needs = [], creates = [], merge } = write
  return {
    ...renamed(write, (text) => keys.get(text)?.id ?? text),
    needs: needs.map(rename),
    creates: creates.map(rename),
    ...(merge && { merge: rename(merge) }),
  }
}
