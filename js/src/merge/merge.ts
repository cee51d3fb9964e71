// Brings the server's changes into a page, or says that it cannot do so safely.
//
// The baseline is the same page without a merge. Where the user or a script has had a hand in what
// the server changes, the page stays as it is, and its caller offers a refresh. Fix a new fault by
// leaving more alone, and not by another rule for merging.
//
// `identity` says which elements are the same, `work`, `answer` and `list` what must stay,
// `conflicts` what the user should be told, and only `patch` changes the page.
import { FirstResponse, type Origin } from './answer.js'
import { type Conflict, HeldForms } from './conflicts.js'
import { Copy } from './copy.js'
import { acceptValues, hostOf, watchEdits } from './edits.js'
import { textOf } from './fields.js'
import { childrenOf, Heirs, recordsIn } from './identity.js'
import { InlineScripts, scriptsIn } from './inline-scripts.js'
import { dropScripts } from './nodes.js'
import { type Applied, Patch } from './patch.js'
import { fieldsWithInput, type Versions, Work } from './work.js'

/** After a merge, the next one waits this many times as long as that one took. */
const REST = 5
/** A clock's text can be the same in two responses that are less than this apart. */
const TICK_MS = 1000

/** What a merge would do, and what the page would still lack. */
export interface Plan {
  /** Whether the user could see the merge. */
  readonly isVisible: boolean
  /** Whether the page would lack a change that somebody else has made. */
  readonly isBehind: boolean
  /** Whether there is a new text that only another response can tell from a clock's. */
  readonly isUnsure: boolean
  /** Whether nothing would be left to merge once the user's work has ended. */
  readonly isComplete: boolean
  readonly conflicts: readonly Conflict[]
  /** Changes the page. Call it at most once, in the task that has made the plan. */
  apply(): Applied
}

/** Keeps one element of the page equal to the server's HTML, as far as that is safe. */
export class Merge {
  /** The server's last version. */
  latest: Element
  /** The time, by `performance.now()`, before which no merge should begin. */
  readyAt = 0
  /** A request that begins at this time or later shows which texts of the last response stay. */
  confirmsAt = performance.now() + TICK_MS

  readonly #copy: Copy
  readonly #first: FirstResponse
  readonly #heldForms: HeldForms
  readonly #scripts: InlineScripts
  readonly #filled = new Set<Element>()
  #hasLeftover = false

  /** `changes` are those that scripts are known to have made to the server's HTML. */
  constructor(live: Element, origin: Origin, changes: readonly MutationRecord[] = []) {
    watchEdits()
    this.#copy = new Copy(live, changes)
    this.#first = new FirstResponse(origin)
    this.#heldForms = new HeldForms(this.#copy)
    this.#scripts = new InlineScripts(this.#copy.scripts)
    this.latest = this.#copy.root
  }

  /** Takes a new response. It removes the scripts from that, and leaves the page as it is. */
  receive(next: Element, requestedAt: number): void {
    const scripts = scriptsIn(next)
    // A script may show the message of an answer.
    const isEcho = this.#first.followed()
    if (isEcho) this.#scripts.accept(scripts)
    const confirms = requestedAt >= this.confirmsAt
    this.#scripts.noteResponse(scripts, confirms)
    dropScripts(next)
    if (confirms) this.#heldForms.noteResponse(this.latest, next)
    this.confirmsAt = performance.now() + TICK_MS
    this.latest = next
  }

  /** Leaves an element alone, because a script has filled it from another address. */
  leaveAlone(region: Element): void {
    for (const old of this.#filled) if (!old.isConnected) this.#filled.delete(old)
    if (!this.#isRestored(region)) this.#filled.add(region)
  }

  /** Reports whether a reload could lose input. */
  hasInput(): boolean {
    return fieldsWithInput({ copy: this.#copy, first: this.#first }).length > 0
  }

  /** Compares the page with the last response. Plan again when the user's work may have ended. */
  plan(): Plan {
    const startedAt = performance.now()
    const versions = this.#versions()
    const { copy, heirs, first } = versions
    const root = copy.twinOf(copy.root)
    const work = new Work(versions)
    const patch = new Patch(versions, work)

    const changed = this.#heldForms.differences([...work.held, ...patch.refused], heirs)
    // The values of a rejected form are the user's, so the stored ones are no news.
    const unconfirmed = first.unconfirmedIn(root).map(hostOf)
    const confirmed = changed.filter(({ live }) => !unconfirmed.some((field) => live.contains(field)))
    // A field is found twice if its form is held or refused too.
    const conflicts = new Map(confirmed.flatMap(({ conflicts }) => conflicts).map((one) => [one.field, one]))
    this.#rest(startedAt)
    return {
      isVisible: patch.isVisible,
      isBehind: this.#hasLeftover || patch.isPartial || [...changed, this.#scripts].some(({ isBehind }) => isBehind),
      isUnsure: [...changed, this.#scripts].some(({ isUnsure }) => isUnsure),
      isComplete: !patch.isPartial && !changed.length,
      conflicts: [...conflicts.values()],
      apply: () => {
        const applied = patch.apply()
        this.#hasLeftover ||= patch.hasLeftover
        if (patch.isSafe) {
          first.merged()
          acceptValues(root, work.unsaved)
        }
        this.#rest(startedAt)
        return applied
      },
    }
  }

  /** Reports whether a script has only put back one of the page's records, as "Cancel" does. */
  #isRestored(region: Element): boolean {
    if (this.#copy.of(region) || childrenOf(region).flatMap(recordsIn).length) return false
    const served = [...this.#copy.root.querySelectorAll('[id]')].find(({ id }) => id === region.id)
    return textOf(region) !== '' && textOf(region) === textOf(served)
  }

  #versions(): Versions {
    const copy = this.#copy
    const root = copy.twinOf(copy.root)
    // Turbo gives a frame the address from which it has filled it.
    const regions = [...this.#filled, ...root.querySelectorAll('turbo-frame[src]')].filter((one) => root.contains(one))
    return { copy, next: this.latest, heirs: new Heirs(copy.root, this.latest), first: this.#first, regions }
  }

  #rest(startedAt: number): void {
    const now = performance.now()
    this.readyAt = now + REST * (now - startedAt)
  }
}

/** Tells the page's scripts which elements a merge has added. */
export function announceMerge(added: readonly Element[]): void {
  document.dispatchEvent(new CustomEvent('tidewire:morph', { detail: { added } }))
}
