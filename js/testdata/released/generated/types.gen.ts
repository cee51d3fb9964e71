// Written by `tidewire types`. Do not edit.
import { defineMutation, defineQuery } from 'tidewire'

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
export const board = defineQuery<{ like?: string; list: number }, BoardRow>('board')

/** A row of open-cards. */
export interface OpenCardsRow {
  readonly id: number
  readonly title: string
}
export const openCards = defineQuery<{ ids: readonly number[] }, OpenCardsRow>('open-cards')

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
export const delete_ = defineQuery<object, DeleteRow>('delete')

/** A row of übersicht. */
export interface ÜbersichtRow {
  readonly id: number
}
export const übersicht = defineQuery<object, ÜbersichtRow>('übersicht')

/** A row of 日本. */
export interface 日本Row {
  readonly id: number
}
export const 日本 = defineQuery<object, 日本Row>('日本')

export const addCard = defineMutation<{ id?: number; lane?: string; list: number; note?: string | null; title: string }, null>('addCard', { write: { of: 'card', key: ['id'], insert: { done: false, 'due-at': '$now', extra: '$$5 isn\'t much', id: '$id', lane: '$lane', list: '$list', note: '$note', title: '$title' }, defaults: { code: null, lane: 'todo', made: '$now.sql', note: null, total: null } } })

export const changeCard = defineMutation<{ id: number; done?: boolean; note?: string | null; title?: string }, null>('changeCard', { write: { of: 'card', key: ['id'], update: { done: '$done', note: '$note', title: '$title' } }, conflict: 'server-wins', aliases: ['editCard'] })

export const removeCard = defineMutation<{ id: number }, null>('remove-card', { write: { of: 'card', key: ['id'], delete: true } })

export const sweep = defineMutation<{ list: unknown }, null>('sweep')

export const checkout = defineMutation('checkout')
