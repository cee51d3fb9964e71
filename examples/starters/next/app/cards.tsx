'use client'
import type { InitialRows } from 'tidewire'
import { useLiveQuery, useMutation } from 'tidewire/react'
import { addCard, cards } from './tidewire'

export function Cards({ initial }: { initial: InitialRows }) {
  const { rows } = useLiveQuery(cards(), { initial })
  const add = useMutation(addCard)
  return (
    <section>
      <ol>
        {rows.map(({ id, title }) => (
          <li key={id}>{title}</li>
        ))}
      </ol>
      <button type="button" disabled={add.pending} onClick={() => add({ title: 'New card' })}>
        Add a card
      </button>
    </section>
  )
}
