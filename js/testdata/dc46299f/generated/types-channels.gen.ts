// Written by `tidewire types`. Do not edit.
import type * as tw from 'tidewire'
import { defineChannel as defineChannel_, defineQuery } from 'tidewire'

/** A row of room. */
export interface RoomRow {
  readonly id: number
}
export const room = defineQuery<tw.NoInput, RoomRow>('room', { fingerprint: '3622cbb98c0c' })

/** A row of newsChannel. */
export interface NewsChannelRow {
  readonly id: number
}
export const newsChannel = defineQuery<tw.NoInput, NewsChannelRow>('newsChannel', { fingerprint: '3622cbb98c0c' })

/** A row of defineChannel. */
export interface DefineChannelRow {
  readonly id: number
}
export const defineChannel = defineQuery<tw.NoInput, DefineChannelRow>('defineChannel', { fingerprint: '3622cbb98c0c' })

export const roomChannel = defineChannel_('room.{id}')

export const orgFeedChannel = defineChannel_('org.{org}.feed:{kind}')

export const newsChannel_ = defineChannel_('news')

export const docIdChannel = defineChannel_('doc.{id}')

export const docIdPageChannel = defineChannel_('doc.{id}.{page}')

export const defineChannel__ = defineChannel_('define.{id}')
