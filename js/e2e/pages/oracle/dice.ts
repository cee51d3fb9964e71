import { generator } from '../../../test/support/random.js'

/** Makes all the choices of one run, so that its seed repeats them. */
export class Dice {
  readonly #next: () => number

  constructor(seed: number) {
    this.#next = generator(seed)
  }

  /** Returns a whole number from `low` to `high`, both included. */
  between(low: number, high: number): number {
    return low + Math.floor(this.#next() * (high - low + 1))
  }

  chance(probability: number): boolean {
    return this.#next() < probability
  }

  /** Returns one of the options. A list that may be empty gives `undefined` if it is. */
  pick<const T>(options: readonly [T, ...T[]]): T
  pick<T>(options: readonly T[]): T | undefined
  pick<T>(options: readonly T[]): T | undefined {
    return options[this.between(0, options.length - 1)]
  }
}
