// Written by `tidewire types`. Do not edit.
// Options: --local
import type * as tw from 'tidewire'
import { defineDocument, defineEntity, defineMutation, defineQuery, defineStream } from 'tidewire'

/** A record of comment. */
export interface CommentRecord_ {
  readonly id: string
  readonly issueId: number | string
}
export const commentRecord_ = /* @__PURE__ */ defineEntity<CommentRecord_>('comment')

/** A record of issue. */
export interface IssueRecord {
  readonly id: number | string
  readonly number?: number
  readonly title: string
  readonly state: 'open' | 'done'
}
export const issueRecord = /* @__PURE__ */ defineEntity<IssueRecord>('issue')

/** The records that an optimistic update can change. */
export interface Entities {
  readonly comment: CommentRecord_
  readonly issue: IssueRecord
}

/** A row of issues. */
export interface IssuesRow {
  readonly id: number | string
  readonly number?: number
  readonly title: string
  readonly state: 'open' | 'done'
}
export const issues = /* @__PURE__ */ defineQuery<{ state?: 'open' | 'done' | null }, IssuesRow>('issues', { fingerprint: 'ba76e4163519', shape: {"of":"issue","key":["id"],"columns":["id","number","title","state"],"where":{"engine":"postgresql","columns":{"state":{"type":"enum","labels":["open","done"]}},"where":{"op":"or","args":[{"op":"param is null","param":"state"},{"op":"=","column":"state","param":"state"}]}},"order":{"engine":"postgresql","columns":[{"name":"id","type":"int"}],"keys":[{"column":"id","desc":false,"nulls":"last"}]},"params":{"state":null}}, template: {"fingerprint":"5d68e81d20eb","defaults":{"state":null}} })

/** A row of pages. */
export interface PagesRow {
  readonly id: number | string
  readonly title: string
}
export const pages = /* @__PURE__ */ defineQuery<{ order?: 'newest' | 'oldest'; limit?: number; from?: object; reverse?: boolean }, PagesRow>('pages', { fingerprint: 'a2e0ecf9e599', template: {"fingerprint":"d9c11b867852","orders":{"newest":{"engine":"postgresql","columns":[{"name":"id","type":"int"}],"keys":[{"column":"id","desc":true,"nulls":"first"}]},"oldest":{"engine":"postgresql","columns":[{"name":"id","type":"int"}],"keys":[{"column":"id","desc":false,"nulls":"last"}]}},"shape":{"of":"issue","key":["id"],"columns":["id","title"],"order":{"engine":"postgresql","columns":[{"name":"id","type":"int"}],"keys":[{"column":"id","desc":true,"nulls":"first"}]},"limit":11,"page":{"size":10,"max":160}}} })

/** A row of threads. */
export interface ThreadsRow {
  readonly id: string
  readonly issueId: number | string
  readonly issue: { readonly id: number | string; readonly title: string; readonly all: ReadonlyArray<{ readonly id: string; readonly issueId: number | string }>; readonly replies: number } | null
}
export const threads = /* @__PURE__ */ defineQuery<tw.NoInput, ThreadsRow>('threads', { fingerprint: '2766180fc62d', shape: {"of":"comment","key":["id"],"columns":["id","issueId","issue"],"order":{"engine":"postgresql","columns":[{"name":"id","type":"uuid"}],"keys":[{"column":"id","desc":false,"nulls":"last"}]},"params":{},"include":{"issue":{"kind":"one","id":"e7b1494271bf","on":{"id":"issueId"},"of":"issue","key":["id"],"columns":["id","title","all","replies"],"where":{"engine":"postgresql","columns":{"id":{"type":"int"},"org":{"type":"int"}},"where":{"op":"and","args":[{"op":"=","column":"id","param":"parent.issueId"},{"op":"=","column":"org","param":"actor.o.id"}]}},"order":{"engine":"postgresql","columns":[{"name":"id","type":"int"}],"keys":[{"column":"id","desc":false,"nulls":"last"}]},"limit":1,"include":{"all":{"kind":"many","id":"df8a5b01f0ec","on":{"issueId":"id"},"of":"comment","key":["id"],"columns":["id","issueId"],"where":{"engine":"postgresql","columns":{"issueId":{"type":"int"}},"where":{"op":"=","column":"issueId","param":"parent.id"}},"order":{"engine":"postgresql","columns":[{"name":"id","type":"uuid"}],"keys":[{"column":"id","desc":false,"nulls":"last"}]}},"replies":{"kind":"count","id":"7a676cac2b6f","counted":{"of":"comment","key":["id"],"on":{"issueId":"id"},"where":{"engine":"postgresql","columns":{"issueId":{"type":"int"}},"where":{"op":"=","column":"issueId","param":"parent.id"}}}}}}}}, template: {"fingerprint":"4db58eff8027"} })

/** A row of commentRecord. */
export interface CommentRecordRow {
  readonly id: string
  readonly issueId: number | string
}
export const commentRecord = /* @__PURE__ */ defineQuery<tw.NoInput, CommentRecordRow>('commentRecord', { fingerprint: '480a172f9c10', template: {"fingerprint":"0aeb6f2a2ac5","shape":{"of":"comment","key":["id"],"columns":["id","issueId"],"where":{"engine":"postgresql","columns":{"issueId":{"type":"int"}},"where":{"op":"=","column":"issueId","param":"actor.issue"}},"order":{"engine":"postgresql","columns":[{"name":"id","type":"uuid"}],"keys":[{"column":"id","desc":false,"nulls":"last"}]}}} })

export const addIssue = /* @__PURE__ */ defineMutation<{ title: string; id?: string }, { readonly id: number; readonly number: number; readonly title: string; readonly state: 'open' | 'done' }, Entities>('addIssue', { write: { of: 'issue', key: ['id'], insert: { org: '$actor.o.id', title: '$title' }, defaults: { state: 'open' } }, fingerprint: '414f0d25955d' })

export const addComment = /* @__PURE__ */ defineMutation<{ issue: number | string; id?: string }, { readonly id: string; readonly issueId: number }, Entities>('addComment', { write: { of: 'comment', key: ['id'], insert: { id: '$new.uuid7', issueId: '$issue' } }, fingerprint: '6fd3d59a3fa7' })

export const move = /* @__PURE__ */ defineMutation<tw.DeclaredInput<MutationTypes, 'move', { state: 'open' | 'done'; ids: readonly number[] }>, tw.DeclaredResult<MutationTypes, 'move', ReadonlyArray<{ readonly id: number; readonly state?: 'open' | 'done' }>>, Entities>('move', { fingerprint: 'fec6302d4d25' })

export const setMeta = /* @__PURE__ */ defineMutation<{ id: number | string; meta?: tw.JsonInput | null }, null, Entities>('setMeta', { write: { of: 'issue', key: ['id'], update: { meta: '$meta' } }, fingerprint: '96babf2cd043' })

export const close = /* @__PURE__ */ defineMutation<tw.DeclaredInput<MutationTypes, 'close', { state?: 'done'; title: string }>, tw.DeclaredResult<MutationTypes, 'close', ReadonlyArray<{ readonly id: number }>>, Entities>('close', { input: [{"name":"title","type":"text","length":{"min":"1"}},{"name":"state","default":"done","in":["done"]}], fingerprint: 'de584a6cbb4c' })

export const annotate = /* @__PURE__ */ defineMutation<tw.DeclaredInput<MutationTypes, 'annotate', { title: string; meta: string | tw.JsonObject; org: number | string }>, tw.DeclaredResult<MutationTypes, 'annotate', null>, Entities>('annotate', { fingerprint: '891d6f81a176' })

export const checkout = /* @__PURE__ */ defineMutation<tw.DeclaredInput<MutationTypes, 'checkout'>, tw.DeclaredResult<MutationTypes, 'checkout'>, Entities>('checkout')

export const sendMail = /* @__PURE__ */ defineMutation<tw.DeclaredInput<MutationTypes, 'send-mail'>, tw.DeclaredResult<MutationTypes, 'send-mail'>, Entities>('send-mail')

/** Augment this interface to give an `input` or a `result` to mutations with `sql` or `call`. */
export interface MutationTypes {}

/** The mutations of the backend, for `handler<Context, Calls>`. */
export interface Calls {
  readonly checkout: typeof checkout
  readonly 'send-mail': typeof sendMail
}

/** The events of the webhook `committed`, for `handler<Context, Calls, Committed>`. */
export type Committed =
  | tw.CommittedRecords<'setMeta', typeof setMeta, tw.CommittedRecord<'issue', number, { readonly id: number; readonly number: number; readonly title: string; readonly state: 'open' | 'done'; readonly org: number | null; readonly meta: unknown }>>
  | tw.CommittedResult<'close', typeof close>

export const replyStream = /* @__PURE__ */ defineStream('reply.{issue}.{run}')

export const issueDocument = /* @__PURE__ */ defineDocument('issue.{id}')
