// Checks on generated pages that a live page is never worse than the same page without the script.
//
// A seed chooses a template, its tasks, what the user does and what colleagues change meanwhile.
// TIDEWIRE_TEST_ORACLE_SEEDS chooses other seeds: one, such as `17`, or a range, such as `1-300`.
import { beforeAll, expect, it } from 'vitest'
import { LONG, sized } from '../../test/support/settings.js'
import { bundle } from '../fixture.js'
import { describeRun, type Outcome, play, templateOf } from './oracle/run.js'
import { inBrowsers } from './stage.js'

const CHOSEN = process.env.TIDEWIRE_TEST_ORACLE_SEEDS
const RUNS = { Chromium: sized(65, 2000), Firefox: 200 }
/** A script that merged nothing and always showed the notice would do no harm either. */
const LEAST_MERGED = 0.85

function seedsFor(browser: keyof typeof RUNS): number[] {
  const [first = 1, last = first] = CHOSEN ? CHOSEN.split('-').map(Number) : [1, RUNS[browser]]
  return Array.from({ length: last - first + 1 }, (_, place) => first + place)
}

function groupBy<T>(values: readonly T[], keyOf: (value: T) => string): [string, T[]][] {
  const keys = new Set(values.map(keyOf))
  return [...keys].map((key) => [key, values.filter((value) => keyOf(value) === key)])
}

const sum = (outcomes: readonly Outcome[], count: 'idle' | 'merged') =>
  outcomes.reduce((total, outcome) => total + outcome[count], 0)

function summarize(name: string, outcomes: readonly Outcome[]): string {
  const kinds = groupBy(outcomes, ({ harm }) => harm?.kind ?? 'unharmed')
  const counts = kinds.map(([kind, { length }]) => `${length} ${kind}`).join(', ')
  return `${name}: ${counts}; ${sum(outcomes, 'merged')} of ${sum(outcomes, 'idle')} idle screens merged`
}

inBrowsers((open, browser) => {
  const outcomes: Outcome[] = []
  let inPage: string
  beforeAll(async () => {
    inPage = await bundle('../pages/oracle/in-page.ts')
  })

  const batches = groupBy(seedsFor(browser), (seed) => templateOf(seed).name)
  it.for(batches)('does no harm to the user of %s', async ([, seeds]) => {
    const tab = await open()
    const batch: Outcome[] = []
    for (const seed of seeds) batch.push(await play(tab, seed, inPage))
    outcomes.push(...batch)
    const reports = batch.filter(({ harm }) => harm).map(describeRun)
    expect(reports.length, `${reports.join('\n')}\n`).toBe(0)
  })

  it('has merged most of the idle screens of those runs', ({ skip }) => {
    if (LONG || CHOSEN) {
      const groups = [...groupBy(outcomes, ({ template }) => template), [browser, outcomes] as const]
      console.log(groups.map(([name, group]) => summarize(name, group)).join('\n'))
    }
    skip(outcomes.length < RUNS.Chromium && outcomes.length < RUNS[browser], 'the share needs all runs')
    expect(sum(outcomes, 'merged') / sum(outcomes, 'idle')).toBeGreaterThanOrEqual(LEAST_MERGED)
  })
})
