// Written by `tidewire types`. Do not edit.
import type * as tw from 'tidewire'
import { defineChannel as defineChannel_, defineQuery } from 'tidewire'

/** A row of room. */
export interface RoomRow {
  readonly id: number
}
export const room = /* @__PURE__ */ defineQuery<tw.NoInput, RoomRow>('room', { fingerprint: '3622cbb98c0c' })

/** A row of newsChannel. */
export interface NewsChannelRow {
  readonly id: number
}
export const newsChannel = /* @__PURE__ */ defineQuery<tw.NoInput, NewsChannelRow>('newsChannel', { fingerprint: '3622cbb98c0c' })

/** A row of defineChannel. */
export interface DefineChannelRow {
  readonly id: number
}
export const defineChannel = /* @__PURE__ */ defineQuery<tw.NoInput, DefineChannelRow>('defineChannel', { fingerprint: '3622cbb98c0c' })

export const roomChannel = /* @__PURE__ */ defineChannel_('room.{id}')

export const orgFeedChannel = /* @__PURE__ */ defineChannel_('org.{org}.feed:{kind}')

export const newsChannel_ = /* @__PURE__ */ defineChannel_('news')

export const docIdChannel = /* @__PURE__ */ defineChannel_('doc.{id}')

export const docIdPageChannel = /* @__PURE__ */ defineChannel_('doc.{id}.{page}')

export const defineChannel__ = /* @__PURE__ */ defineChannel_('define.{id}')
