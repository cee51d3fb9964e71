import { expect, it } from 'vitest'
import { sameIdentity } from '../../src/protocol/identity.js'

const member = 'o:1,plan:1,o%00id%00acme:0'

it.each([
  ['a member that no rule reads differs', member, 'o:2,plan:1,o%00id%00acme:0', true],
  ['the member differs', member, 'o:2,plan:1,o%00id%00globex:0', false],
  ['another claim differs', member, 'o:1,plan:2,o%00id%00acme:0', false],
  ['one of two members differs', `${member},o%00rol%00a:0`, 'o:2,o%00id%00acme:0,o%00rol%00b:0', false],
  ['an earlier server saw the same claim', 'o:1', member, true],
  ['an earlier server saw another claim', 'o:2', member, false],
])('compares fingerprints when %s', (_, a, b, same) => {
  expect([sameIdentity(a, b), sameIdentity(b, a)]).toEqual([same, same])
})
