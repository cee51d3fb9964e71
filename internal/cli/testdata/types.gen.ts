// Written by `tidewire types`. Do not edit.
import type * as tw from 'tidewire'
import { defineEntity, defineMutation, defineQuery } from 'tidewire'

/** A record of card. */
export interface CardRecord {
  readonly id: number
  readonly list: number
  readonly title: string
  readonly note: string | null
  readonly done: boolean
  readonly extra: unknown
  readonly 'due-at': string | null
  readonly lane: string
  readonly made: string | number
  readonly code: string | number | null
  readonly total: number | null
}
export const cardRecord = /* @__PURE__ */ defineEntity<CardRecord>('card')

/** The records that an optimistic update can change. */
export interface Entities {
  readonly card: CardRecord
}

/** A row of board. */
export interface BoardRow {
  readonly id: number
  readonly list: number
  readonly title: string
  readonly note: string | null
  readonly done: boolean
  readonly extra: unknown
  readonly 'due-at': string | null
  readonly lane: string
  readonly made: string | number
  readonly code: string | number | null
  readonly total: number | null
}
export const board = /* @__PURE__ */ defineQuery<{ like?: string | null; list: number }, BoardRow>('board', { fingerprint: '539e17321c02' })

/** A row of open-cards. */
export interface OpenCardsRow {
  readonly id: number
  readonly title: string
}
export const openCards = /* @__PURE__ */ defineQuery<{ ids: readonly number[] }, OpenCardsRow>('open-cards', { fingerprint: 'a2e0ecf9e599' })

/** A row of delete. */
export interface DeleteRow {
  readonly id: number
  readonly list: number
  readonly title: string
  readonly note: string | null
  readonly done: boolean
  readonly extra: unknown
  readonly 'due-at': string | null
  readonly lane: string
  readonly made: string | number
  readonly code: string | number | null
  readonly total: number | null
}
export const delete_ = /* @__PURE__ */ defineQuery<tw.NoInput, DeleteRow>('delete', { fingerprint: '539e17321c02' })

/** A row of übersicht. */
export interface ÜbersichtRow {
  readonly id: number
}
export const übersicht = /* @__PURE__ */ defineQuery<tw.NoInput, ÜbersichtRow>('übersicht', { fingerprint: '3622cbb98c0c' })

/** A row of 日本. */
export interface 日本Row {
  readonly id: number
}
export const 日本 = /* @__PURE__ */ defineQuery<tw.NoInput, 日本Row>('日本', { fingerprint: '3622cbb98c0c' })

export const addCard = /* @__PURE__ */ defineMutation<{ id?: number | string; lane?: string; list: number; note?: string | null; title: string }, CardRecord, Entities>('addCard', { write: { of: 'card', key: ['id'], insert: { done: false, 'due-at': '$now', extra: '$$5 isn\'t much', id: '$id', lane: '$lane', list: '$list', note: '$note', title: '$title' }, defaults: { code: null, lane: 'todo', made: '$now.sql', note: null, total: null } }, fingerprint: '5606717be7f0' })

export const changeCard = /* @__PURE__ */ defineMutation<{ id: number | string; done?: boolean; note?: string | null; title?: string }, null, Entities>('changeCard', { write: { of: 'card', key: ['id'], update: { done: '$done', note: '$note', title: '$title' } }, conflict: 'server-wins', aliases: ['editCard'], fingerprint: '7616b533fe73' })

export const removeCard = /* @__PURE__ */ defineMutation<{ id: number | string }, null, Entities>('remove-card', { write: { of: 'card', key: ['id'], delete: true }, fingerprint: 'd3bdb84e71cc' })

export const sweep = /* @__PURE__ */ defineMutation<tw.DeclaredInput<MutationTypes, 'sweep', { list: tw.JsonInput }>, tw.DeclaredResult<MutationTypes, 'sweep', null>, Entities>('sweep', { fingerprint: '13c353412bc5' })

export const checkout = /* @__PURE__ */ defineMutation<tw.DeclaredInput<MutationTypes, 'checkout'>, tw.DeclaredResult<MutationTypes, 'checkout'>, Entities>('checkout')

/** Augment this interface to give an `input` or a `result` to mutations with `sql` or `call`. */
export interface MutationTypes {}

/** The mutations of the backend, for `handler<Context, Calls>`. */
export interface Calls {
  readonly checkout: typeof checkout
}
