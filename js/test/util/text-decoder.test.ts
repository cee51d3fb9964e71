import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { Utf8Decoder } from '../../src/util/native/text-decoder.js'
import { testSeed } from '../support/settings.js'

// These bytes lie at the edges of the ranges of UTF-8.
const EDGES = Buffer.from('00257f808f909fa0bfc0c1c2dfe0e1edeeeff0f1f3f4f5ff', 'hex')

it('decodes valid and invalid bytes as TextDecoder does, however they are split', () => {
  const pieces = fc.array(fc.array(fc.constantFrom(...EDGES)))
  const property = fc.property(pieces, (pieces) => {
    const decoder = new Utf8Decoder()
    const texts = pieces.map((piece, i) => decoder.decode(Uint8Array.from(piece), { stream: i < pieces.length - 1 }))
    expect(texts.join('')).toBe(new TextDecoder().decode(Uint8Array.from(pieces.flat())))
  })
  fc.assert(property, { seed: testSeed(), numRuns: 2000 })
})
