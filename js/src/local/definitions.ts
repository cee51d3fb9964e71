import { pick } from '../mutation/conflict.js'
import { type Definition, register, registrations, registry } from '../mutation/registry.js'
import { isTemporary } from '../mutation/temporary.js'
import type { AnyOptions, MutationRef } from '../mutation/types.js'
import { copyInput } from '../mutation/writing.js'
import { randomId } from '../util/id.js'
import { attempt } from '../util/observable.js'
import { same } from './record-set.js'
import type { LocalOptions } from './types.js'
import type { Write } from './write.js'

type Stored = Pick<Write, 'name' | 'input' | 'definition' | 'upgraded'>
type Resolved = Definition & { readonly input: unknown }

/** The codes with which a server may reject the input of an older definition. */
const REJECTIONS = ['INPUT_INVALID', 'MUTATION_REFUSED', 'WRITE_FORBIDDEN']

/** Finds the definition of a stored write, which another tab or version may have made. */
export class Definitions {
  /** Those that this client was given or has used. They take precedence over the registry. */
  readonly #own = new Map<string, Definition>()
  readonly #upgrade: LocalOptions['upgrade']
  readonly #loaded: () => void
  #build: string | undefined
  #waiting = false

  /** `loaded` is called when a definition that was missing may have been loaded. */
  constructor({ mutations = [], upgrade }: LocalOptions, build: string | undefined, loaded: () => void) {
    for (const { mutation, options } of mutations as readonly Definition[]) register({ mutation, options }, this.#own)
    const shown = (name: string, input: unknown) => registry.get(name)?.options._names?.input.to('page', input) ?? input
    this.#upgrade = upgrade && ((name, input) => upgrade(name, shown(name, input)))
    this.#build = build
    this.#loaded = loaded
  }

  _learn({ mutation, _options: options }: MutationRef): void {
    if (!this.#own.has(mutation)) this.#own.set(mutation, { mutation, options })
  }

  /** What a write means in this version. An unknown one keeps its name and has no options. */
  _resolve(write: Stored): Resolved {
    const { name, input } = write
    const own = this.#own.get(name)
    const upgraded = own ? undefined : attempt(() => this.#upgrade?.(name, input))
    if (upgraded) {
      this._learn(upgraded)
      const { mutation, _options: options } = upgraded
      return { mutation, input: mutation === name ? input : upgraded.input, options }
    }
    const known = own ?? registry.get(name)
    if (!known) this.#awaitRegistration()
    return { mutation: name, options: {}, ...known, input }
  }

  /** A write under its current name. */
  _renew(write: Write): Write {
    const { mutation: name, input, options } = this._resolve(write)
    if (name === write.name) return write
    const converted = input !== write.input && { definition: this._versionOf(options) }
    return { ...write, ...converted, name, input: copyInput(input), custom: !!options.send }
  }

  /** What tells a definition from older ones. If nothing does, every other page may be older. */
  _versionOf({ fingerprint }: AnyOptions): string {
    this.#build ??= randomId()
    return fingerprint ?? this.#build
  }

  /** The input to send if the server rejects a write of an older definition, if there is one. */
  _replacement(write: Stored): object | undefined {
    if (!this.#upgrade || write.upgraded) return undefined
    const { mutation, options } = this._resolve(write)
    if (mutation !== write.name || write.definition === this._versionOf(options)) return undefined
    try {
      const upgraded = this.#upgrade(write.name, write.input)
      if (upgraded?.mutation !== mutation) return undefined
      // Later writes refer to the temporary key, which the application need not know of.
      const keys = Object.entries(write.input as object).filter(([, value]) => isTemporary(value))
      const input = { ...Object.fromEntries(keys), ...(copyInput(upgraded.input) as object) }
      return same(input, write.input) ? undefined : input
    } catch {
      // A function that was written for renamed mutations may not expect this one.
      return undefined
    }
  }

  /** What `upgrade` changes in a write that the server has rejected with a code, if anything. */
  _conversion(write: Write, code: string): Partial<Write> | undefined {
    const input = REJECTIONS.includes(code) && this._replacement(write)
    if (!input) return undefined
    const { options } = this._resolve(write)
    const columns = options.write?.update
    const before = write.before && columns && { before: pick(write.before, Object.keys(columns)) }
    return { input, upgraded: 'same-key', definition: this._versionOf(options), ...before }
  }

  /** A write as its optimistic update sees it: an older one also has the members that it lacks. */
  _shown(write: Stored): Resolved {
    const resolved = this._resolve(write)
    const replacement = this._replacement(write)
    return replacement ? { ...resolved, input: { ...replacement, ...(write.input as object) } } : resolved
  }

  #awaitRegistration(): void {
    if (this.#waiting) return
    this.#waiting = true
    const stop = registrations._on(() => {
      stop()
      // After the module that defines it has finished loading.
      queueMicrotask(() => {
        this.#waiting = false
        this.#loaded()
      })
    })
  }
}
