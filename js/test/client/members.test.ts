import { expect, it } from 'vitest'
import { World } from '../support/fake.js'

const plainMembersOf = (value: object) => Object.keys(value).filter((name) => !name.startsWith('_'))

// In plain JavaScript, an internal `onConnect` would look like a callback to assign.
it('a query and a channel have only their public members without an underscore', () => {
  const { client } = new World()
  expect(plainMembersOf(client.query('cards')).sort()).toEqual(['drifts', 'getSnapshot', 'name', 'subscribe'])
  const channel = ['messages', 'name', 'on', 'presence', 'publish', 'roster', 'state']
  expect(plainMembersOf(client.channel('room')).sort()).toEqual(channel)
})
