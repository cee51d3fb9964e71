import { expect, it } from 'vitest'
import { match, type PredicateNode } from '../../src/match/index.js'

it('compares the number of a TINYINT(1) as MySQL does', () => {
  const cases: [PredicateNode, boolean][] = [
    [{ op: '=', column: 'status', value: true }, false],
    [{ op: '=', column: 'status', value: 2 }, true],
    [{ op: '>', column: 'status', value: false }, true],
    [{ op: 'true', column: 'status' }, true],
  ]
  for (const [where, want] of cases) {
    const predicate = { engine: 'mysql', columns: { status: { type: 'bool' } }, where }
    expect(match(predicate, {}, { status: 2 })).toBe(want)
  }
})
