// Written by `tidewire types`. Do not edit.
// Options: --local
import type * as tw from 'tidewire'
import { defineEntity, defineMutation, defineQuery } from 'tidewire'

/** A record of item. */
export interface ItemRecord {
  readonly id: number | string
  readonly ticket_id: number | string
  readonly text: string
}
export const itemRecord = /* @__PURE__ */ defineEntity<ItemRecord>('item')

/** A record of marker. */
export interface MarkerRecord {
  readonly id: number | string
  readonly ticket_id: number | string
  readonly user_id: string
  readonly first: number
  readonly seen: number
  readonly visits: number
}
export const markerRecord = /* @__PURE__ */ defineEntity<MarkerRecord>('marker')

/** A record of ticket. */
export interface TicketRecord {
  readonly id: number | string
  readonly title: string
  readonly votes: number
}
export const ticketRecord = /* @__PURE__ */ defineEntity<TicketRecord>('ticket')

/** A record of vote. */
export interface VoteRecord {
  readonly ticket_id: number | string
  readonly user_id: string
}
export const voteRecord = /* @__PURE__ */ defineEntity<VoteRecord>('vote')

/** The records that an optimistic update can change. */
export interface Entities {
  readonly item: ItemRecord
  readonly marker: MarkerRecord
  readonly ticket: TicketRecord
  readonly vote: VoteRecord
}

/** A row of tickets. */
export interface TicketsRow {
  readonly id: number | string
  readonly title: string
  readonly votes: number
}
export const tickets = /* @__PURE__ */ defineQuery<tw.NoInput, TicketsRow>('tickets', { fingerprint: '049bfc1cdbc0', shape: {"of":"ticket","key":["id"],"columns":["id","title","votes"],"order":{"engine":"sqlite","columns":[{"name":"id","type":"int","affinity":"integer"}],"keys":[{"column":"id","desc":false,"nulls":"first"}]},"params":{}}, template: {"fingerprint":"437a11d17fb8"} })

/** A row of items. */
export interface ItemsRow {
  readonly id: number | string
  readonly ticket_id: number | string
  readonly text: string
}
export const items = /* @__PURE__ */ defineQuery<tw.NoInput, ItemsRow>('items', { fingerprint: 'bc06bf68a214', shape: {"of":"item","key":["id"],"columns":["id","ticket_id","text"],"order":{"engine":"sqlite","columns":[{"name":"id","type":"int","affinity":"integer"}],"keys":[{"column":"id","desc":false,"nulls":"first"}]},"params":{}}, template: {"fingerprint":"14082fd593a7"} })

/** A row of markers. */
export interface MarkersRow {
  readonly id: number | string
  readonly ticket_id: number | string
  readonly user_id: string
  readonly first: number
  readonly seen: number
  readonly visits: number
}
export const markers = /* @__PURE__ */ defineQuery<tw.NoInput, MarkersRow>('markers', { fingerprint: '52a9255bffcc', shape: {"of":"marker","key":["id"],"columns":["id","ticket_id","user_id","first","seen","visits"],"order":{"engine":"sqlite","columns":[{"name":"id","type":"int","affinity":"integer"}],"keys":[{"column":"id","desc":false,"nulls":"first"}]},"params":{}}, template: {"fingerprint":"75cc77d32250"} })

export const addVotes = /* @__PURE__ */ defineMutation<{ id: number | string; by: number }, null, Entities>('addVotes', { steps: [{ of: 'ticket', key: ['id'], where: { id: '$id' }, increment: { votes: '$by' } }], fingerprint: 'a9e64268611b' })

export const editTicket = /* @__PURE__ */ defineMutation<{ id: number | string; title?: string }, null, Entities>('editTicket', { write: { of: 'ticket', key: ['id'], update: { title: '$title' } }, steps: [{ of: 'ticket', key: ['id'], where: { id: '$id' }, update: { title: '$title' }, increment: { votes: 1 } }], conflict: 'server-wins', fingerprint: '8ea578604989' })

export const editItem = /* @__PURE__ */ defineMutation<{ id: number | string; text?: string }, null, Entities>('editItem', { write: { of: 'item', key: ['id'], update: { text: '$text' } }, fingerprint: '615886b9e6cb' })

export const markRead = /* @__PURE__ */ defineMutation<{ seen: number; ticket: number | string }, { readonly id: number; readonly ticket_id: number; readonly user_id: string; readonly first: number; readonly seen: number; readonly visits: number } | null, Entities>('markRead', { steps: [{ of: 'marker', key: ['id'], insert: { first: '$seen', seen: '$seen', ticket_id: '$ticket', user_id: '$actor.id', visits: 1 }, where: { ticket_id: '$ticket', user_id: '$actor.id' }, update: { seen: '$seen' }, increment: { visits: 1 } }], fingerprint: '6f5d206958fb' })

export const vote = /* @__PURE__ */ defineMutation<{ id: number | string }, null, Entities>('vote', { steps: [{ of: 'vote', key: ['ticket_id', 'user_id'], insert: { ticket_id: '$id', user_id: '$actor.id' } }, { of: 'ticket', key: ['id'], where: { id: '$id' }, increment: { votes: 1 } }], fingerprint: 'd3bdb84e71cc' })

export const openTicket = /* @__PURE__ */ defineMutation<{ title: string; items: ReadonlyArray<{ text: string }>; ticketId?: string }, { readonly ticket: { readonly id: number; readonly title: string; readonly votes: number } | null; readonly items: ReadonlyArray<{ readonly id: number; readonly ticket_id: number; readonly text: string } | null> }, Entities>('openTicket', { steps: [{ of: 'ticket', key: ['id'], name: 'ticket', insert: { id: '$ticketId', title: '$title' }, defaults: { votes: 0 } }, { of: 'item', key: ['id'], name: 'items', each: 'items', insert: { text: '$item.text', ticket_id: '$step.ticket.id' } }], fingerprint: '6ae1a511fcf5' })

export const removeItems = /* @__PURE__ */ defineMutation<{ ids: ReadonlyArray<number | string> }, null, Entities>('removeItems', { steps: [{ of: 'item', key: ['id'], each: 'ids', where: { id: '$item' }, delete: true }], fingerprint: '4648e405b282' })
