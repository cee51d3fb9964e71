// Written by `tidewire types`. Do not edit.
// Options: --local --orm
import type * as tw from 'tidewire'
import { defineChannel, defineDocument, defineEntity, defineStream } from 'tidewire'
import type { Json } from 'tidewire/orm'
import { defineMutation, defineQuery, registerEntities } from 'tidewire/orm'

registerEntities({
  author: {},
  conversation: { created_at: ['createdAt', 'date'], organization_id: ['organizationId'] },
  invitation: { organization_id: ['organizationId'] },
  invitingWorkspace: {},
  link: { conversation_id: ['conversationId'], expires_at: ['expiresAt', 'date'], member_id: ['memberId'] },
  marker: { conversation_id: ['conversationId'], seen: ['seen', 'date'], user_id: ['userId'] },
  member: { created_at: ['createdAt', 'date'], organization_id: ['organizationId'], user_id: ['userId'] },
  message: { created_at: ['createdAt', 'date'] },
  ownLink: {},
  user: {},
  version: { conversation_id: ['conversationId'], created_at: ['createdAt', 'date'] },
  visit: { at: ['at', 'date'], user_id: ['userId'] },
  workspace: {},
})

/** A record of author. */
export interface AuthorRecord {
  readonly id: string
  readonly name: string
}
export const authorRecord = /* @__PURE__ */ defineEntity<AuthorRecord>('author')

/** A record of conversation. */
export interface ConversationRecord {
  readonly id: string
  readonly organizationId: string
  readonly title: string
  readonly createdAt: Date
}
export const conversationRecord = /* @__PURE__ */ defineEntity<ConversationRecord>('conversation')

/** A record of invitation. */
export interface InvitationRecord {
  readonly id: string
  readonly organizationId: string
  readonly email: string
}
export const invitationRecord = /* @__PURE__ */ defineEntity<InvitationRecord>('invitation')

/** A record of invitingWorkspace. */
export interface InvitingWorkspaceRecord {
  readonly id: string
  readonly name: string
}
export const invitingWorkspaceRecord = /* @__PURE__ */ defineEntity<InvitingWorkspaceRecord>('invitingWorkspace')

/** A record of link. */
export interface LinkRecord {
  readonly id: string
  readonly conversationId: string
  readonly memberId: string
  readonly expiresAt: Date
}
export const linkRecord = /* @__PURE__ */ defineEntity<LinkRecord>('link')

/** A record of marker. */
export interface MarkerRecord {
  readonly conversationId: string
  readonly userId: string
  readonly seen: Date
}
export const markerRecord = /* @__PURE__ */ defineEntity<MarkerRecord>('marker')

/** A record of member. */
export interface MemberRecord {
  readonly id: string
  readonly organizationId: string
  readonly userId: string
  readonly role: string
  readonly createdAt: Date
}
export const memberRecord = /* @__PURE__ */ defineEntity<MemberRecord>('member')

/** A record of message. */
export interface MessageRecord {
  readonly id: string
  readonly chat: string
  readonly author: string
  readonly createdAt: Date
  readonly body: string | null
  readonly message: Json
  readonly position: number | null
  readonly status: string | null
  readonly stream: string | null
  readonly claim: string | null
  readonly version: number | null
}
export const messageRecord = /* @__PURE__ */ defineEntity<MessageRecord>('message')

/** A record of ownLink. */
export interface OwnLinkRecord {
  readonly id: string
  readonly secret?: string
}
export const ownLinkRecord = /* @__PURE__ */ defineEntity<OwnLinkRecord>('ownLink')

/** A record of user. */
export interface UserRecord {
  readonly id: string
  readonly name: string
  readonly email: string
}
export const userRecord = /* @__PURE__ */ defineEntity<UserRecord>('user')

/** A record of version. */
export interface VersionRecord {
  readonly id: number
  readonly conversationId: string
  readonly label: string
  readonly createdAt: Date
}
export const versionRecord = /* @__PURE__ */ defineEntity<VersionRecord>('version')

/** A record of visit. */
export interface VisitRecord {
  readonly userId: string
  readonly online: boolean
  readonly at: Date
}
export const visitRecord = /* @__PURE__ */ defineEntity<VisitRecord>('visit')

/** A record of workspace. */
export interface WorkspaceRecord {
  readonly id: string
  readonly name: string
}
export const workspaceRecord = /* @__PURE__ */ defineEntity<WorkspaceRecord>('workspace')

/** The records that an optimistic update can change. */
export interface Entities {
  readonly author: AuthorRecord
  readonly conversation: ConversationRecord
  readonly invitation: InvitationRecord
  readonly invitingWorkspace: InvitingWorkspaceRecord
  readonly link: LinkRecord
  readonly marker: MarkerRecord
  readonly member: MemberRecord
  readonly message: MessageRecord
  readonly ownLink: OwnLinkRecord
  readonly user: UserRecord
  readonly version: VersionRecord
  readonly visit: VisitRecord
  readonly workspace: WorkspaceRecord
}

/** A row of workspaces. */
export interface WorkspacesRow {
  readonly id: string
  readonly name: string
  readonly conversations: Array<{ readonly id: string; readonly organizationId: string; readonly title: string; readonly createdAt: Date; readonly unread: number }>
}
export const workspaces = /* @__PURE__ */ defineQuery<tw.NoInput, WorkspacesRow>('workspaces', { fingerprint: '907874891c77', shape: {"of":"workspace","key":["id"],"columns":["id","name","conversations"],"order":{"engine":"postgresql","columns":[{"name":"name","type":"text"},{"name":"id","type":"text"}],"keys":[{"column":"name","desc":false,"nulls":"last"},{"column":"id","desc":false,"nulls":"last"}]},"params":{},"include":{"conversations":{"kind":"many","id":"5214897c6d45","on":{"organization_id":"id"},"of":"conversation","key":["id"],"columns":["id","organization_id","title","created_at","unread"],"where":{"engine":"postgresql","columns":{"id":{"type":"uuid"},"organization_id":{"type":"text"}},"where":{"op":"and","args":[{"op":"=","column":"organization_id","param":"parent.id"},{"op":"or","args":[{"op":"const","value":true},{"op":"const","value":true}]}]}},"order":{"engine":"postgresql","columns":[{"name":"id","type":"uuid"}],"keys":[{"column":"id","desc":true,"nulls":"first"}]},"limit":50,"include":{"unread":{"kind":"count","id":"ffbbe507234d","counted":{"of":"message","key":["id"],"on":{"chat":"id"},"where":{"engine":"postgresql","columns":{"author":{"type":"text"},"chat":{"type":"uuid"},"created_at":{"type":"timestamptz"}},"where":{"op":"and","args":[{"op":"=","column":"chat","param":"parent.id"},{"op":"and","args":[{"op":"\u003c\u003e","column":"author","param":"actor.id"},{"op":"not set","exact":false}]}]}}}}}}}}, template: {"fingerprint":"c70acb3a68a3"}, names: { input: {}, row: { conversations: ['conversations', { created_at: ['createdAt', 'date'], organization_id: ['organizationId'] }] } } })

/** A row of allConversations. */
export interface AllConversationsRow {
  readonly id: string
  readonly organizationId: string
  readonly title: string
  readonly createdAt: Date
  readonly unread: number
}
export const allConversations = /* @__PURE__ */ defineQuery<{ workspace: string; limit?: number; from?: object; reverse?: boolean }, AllConversationsRow>('allConversations', { fingerprint: '3a0a8e12ed9f', shape: {"of":"conversation","key":["id"],"columns":["id","organization_id","title","created_at","unread"],"where":{"engine":"postgresql","columns":{"organization_id":{"type":"text"}},"where":{"op":"=","column":"organization_id","param":"workspace"}},"order":{"engine":"postgresql","columns":[{"name":"id","type":"uuid"}],"keys":[{"column":"id","desc":true,"nulls":"first"}]},"limit":101,"page":{"size":100,"max":1600},"params":{"workspace":null},"include":{"unread":{"kind":"count","id":"ffbbe507234d","counted":{"of":"message","key":["id"],"on":{"chat":"id"},"where":{"engine":"postgresql","columns":{"author":{"type":"text"},"chat":{"type":"uuid"},"created_at":{"type":"timestamptz"}},"where":{"op":"and","args":[{"op":"=","column":"chat","param":"parent.id"},{"op":"and","args":[{"op":"\u003c\u003e","column":"author","param":"actor.id"},{"op":"not set","exact":false}]}]}}}}}}, template: {"fingerprint":"0a7812db4ed4"}, names: { input: {}, row: { created_at: ['createdAt', 'date'], organization_id: ['organizationId'] }, paged: true } })

/** A row of conversation. */
export interface ConversationRow {
  readonly id: string
  readonly organizationId: string
  readonly title: string
  readonly createdAt: Date
}
export const conversation = /* @__PURE__ */ defineQuery<{ id: string }, ConversationRow>('conversation', { fingerprint: 'befcd81c73e9', shape: {"of":"conversation","key":["id"],"columns":["id","organization_id","title","created_at"],"where":{"engine":"postgresql","columns":{"id":{"type":"uuid"}},"where":{"op":"=","column":"id","param":"id"}},"order":{"engine":"postgresql","columns":[{"name":"id","type":"uuid"}],"keys":[{"column":"id","desc":false,"nulls":"last"}]},"params":{"id":null}}, template: {"fingerprint":"ce99e25870a0"}, names: { input: {}, row: { created_at: ['createdAt', 'date'], organization_id: ['organizationId'] } } })

/** A row of messages. */
export interface MessagesRow {
  readonly id: string
  readonly chat: string
  readonly author: string
  readonly createdAt: Date
  readonly body: string | null
  readonly message: Json
  readonly position: number | null
  readonly status: string | null
  readonly stream: string | null
  readonly claim: string | null
  readonly version: number | null
  readonly user: { readonly id: string; readonly name: string } | null
}
export const messages = /* @__PURE__ */ defineQuery<{ conversation: string; limit?: number; from?: object; reverse?: boolean }, MessagesRow>('messages', { fingerprint: '945a0ff96ed2', shape: {"of":"message","key":["id"],"columns":["id","chat","author","created_at","body","message","position","status","stream","claim","version","user"],"where":{"engine":"postgresql","columns":{"chat":{"type":"uuid"}},"where":{"op":"=","column":"chat","param":"conversation"}},"order":{"engine":"postgresql","columns":[{"name":"created_at","type":"timestamptz"},{"name":"id","type":"text"}],"keys":[{"column":"created_at","desc":true,"nulls":"first"},{"column":"id","desc":false,"nulls":"last"}]},"limit":51,"page":{"size":50,"max":800},"params":{"conversation":null},"include":{"user":{"kind":"one","id":"a1079c2fdd38","on":{"id":"author"},"of":"author","key":["id"],"columns":["id","name"],"where":{"engine":"postgresql","columns":{"id":{"type":"text"}},"where":{"op":"and","args":[{"op":"=","column":"id","param":"parent.author"},{"op":"const","value":true}]}},"order":{"engine":"postgresql","columns":[{"name":"id","type":"text"}],"keys":[{"column":"id","desc":false,"nulls":"last"}]},"limit":1}}}, template: {"fingerprint":"fc81117acde2"}, names: { input: {}, row: { created_at: ['createdAt', 'date'], user: ['user', {}] }, paged: true } })

/** A row of versions. */
export interface VersionsRow {
  readonly id: number
  readonly conversationId: string
  readonly label: string
  readonly createdAt: Date
}
export const versions = /* @__PURE__ */ defineQuery<{ conversation: string }, VersionsRow>('versions', { fingerprint: '8d96a13d97c6', shape: {"of":"version","key":["id"],"columns":["id","conversation_id","label","created_at"],"where":{"engine":"postgresql","columns":{"conversation_id":{"type":"uuid"}},"where":{"op":"=","column":"conversation_id","param":"conversation"}},"order":{"engine":"postgresql","columns":[{"name":"id","type":"int"}],"keys":[{"column":"id","desc":true,"nulls":"first"}]},"limit":20,"params":{"conversation":null}}, template: {"fingerprint":"b4ca2d202d78"}, names: { input: {}, row: { conversation_id: ['conversationId'], created_at: ['createdAt', 'date'] } } })

/** A row of links. */
export interface LinksRow {
  readonly id: string
  readonly conversationId: string
  readonly memberId: string
  readonly expiresAt: Date
  readonly own: { readonly id: string; readonly secret?: string } | null
}
export const links = /* @__PURE__ */ defineQuery<{ conversation: string }, LinksRow>('links', { fingerprint: '35f2a772dd66', shape: {"of":"link","key":["id"],"columns":["id","conversation_id","member_id","expires_at","own"],"where":{"engine":"postgresql","columns":{"conversation_id":{"type":"uuid"}},"where":{"op":"=","column":"conversation_id","param":"conversation"}},"order":{"engine":"postgresql","columns":[{"name":"expires_at","type":"timestamptz"},{"name":"id","type":"uuid"}],"keys":[{"column":"expires_at","desc":false,"nulls":"last"},{"column":"id","desc":false,"nulls":"last"}]},"params":{"conversation":null},"include":{"own":{"kind":"one","id":"d08cea3a63cc","on":{"id":"id"},"of":"ownLink","key":["id"],"columns":["id","secret"],"where":{"engine":"postgresql","columns":{"id":{"type":"uuid"},"member_id":{"type":"text"}},"where":{"op":"and","args":[{"op":"=","column":"id","param":"parent.id"},{"op":"const","value":true}]}},"order":{"engine":"postgresql","columns":[{"name":"id","type":"uuid"}],"keys":[{"column":"id","desc":false,"nulls":"last"}]},"limit":1}}}, template: {"fingerprint":"1d8019d98aca"}, names: { input: {}, row: { conversation_id: ['conversationId'], expires_at: ['expiresAt', 'date'], member_id: ['memberId'], own: ['own', {}] } } })

/** A row of membership. */
export interface MembershipRow {
  readonly id: string
  readonly organizationId: string
  readonly userId: string
  readonly role: string
  readonly createdAt: Date
}
export const membership = /* @__PURE__ */ defineQuery<{ workspace: string }, MembershipRow>('membership', { fingerprint: 'c45f43bad975', template: {"fingerprint":"14e185dd2ec8","shape":{"of":"member","key":["id"],"columns":["id","organization_id","user_id","role","created_at"],"where":{"engine":"postgresql","columns":{"organization_id":{"type":"text"},"user_id":{"type":"text"}},"where":{"op":"and","args":[{"op":"=","column":"organization_id","param":"workspace"},{"op":"=","column":"user_id","param":"actor.id"}]}},"order":{"engine":"postgresql","columns":[{"name":"id","type":"text"}],"keys":[{"column":"id","desc":false,"nulls":"last"}]}}}, names: { input: {}, row: { created_at: ['createdAt', 'date'], organization_id: ['organizationId'], user_id: ['userId'] } } })

/** A row of shared. */
export interface SharedRow {
  readonly id: string
  readonly organizationId: string
  readonly title: string
  readonly createdAt: Date
}
export const shared = /* @__PURE__ */ defineQuery<tw.NoInput, SharedRow>('shared', { fingerprint: 'befcd81c73e9', shape: {"of":"conversation","key":["id"],"columns":["id","organization_id","title","created_at"],"order":{"engine":"postgresql","columns":[{"name":"id","type":"uuid"}],"keys":[{"column":"id","desc":false,"nulls":"last"}]},"limit":1,"params":{}}, template: {"fingerprint":"785001c291ba"}, names: { input: {}, row: { created_at: ['createdAt', 'date'], organization_id: ['organizationId'] } } })

/** A row of people. */
export interface PeopleRow {
  readonly id: string
  readonly organizationId: string
  readonly userId: string
  readonly role: string
  readonly createdAt: Date
  readonly user: { readonly id: string; readonly name: string; readonly email: string } | null
  readonly visit: { readonly userId: string; readonly online: boolean; readonly at: Date } | null
}
export const people = /* @__PURE__ */ defineQuery<{ workspace: string }, PeopleRow>('people', { fingerprint: '4ee67c7daa74', shape: {"of":"member","key":["id"],"columns":["id","organization_id","user_id","role","created_at","user","visit"],"where":{"engine":"postgresql","columns":{"organization_id":{"type":"text"}},"where":{"op":"=","column":"organization_id","param":"workspace"}},"order":{"engine":"postgresql","columns":[{"name":"created_at","type":"timestamptz"},{"name":"id","type":"text"}],"keys":[{"column":"created_at","desc":false,"nulls":"last"},{"column":"id","desc":false,"nulls":"last"}]},"params":{"workspace":null},"include":{"user":{"kind":"one","id":"f00be97c8576","on":{"id":"user_id"},"of":"user","key":["id"],"columns":["id","name","email"],"where":{"engine":"postgresql","columns":{"id":{"type":"text"}},"where":{"op":"and","args":[{"op":"=","column":"id","param":"parent.user_id"},{"op":"const","value":true}]}},"order":{"engine":"postgresql","columns":[{"name":"id","type":"text"}],"keys":[{"column":"id","desc":false,"nulls":"last"}]},"limit":1},"visit":{"kind":"one","id":"a2c35e10d96d","on":{"user_id":"user_id"},"of":"visit","key":["user_id"],"columns":["user_id","online","at"],"where":{"engine":"postgresql","columns":{"user_id":{"type":"text"}},"where":{"op":"and","args":[{"op":"=","column":"user_id","param":"parent.user_id"},{"op":"const","value":true}]}},"order":{"engine":"postgresql","columns":[{"name":"user_id","type":"text"}],"keys":[{"column":"user_id","desc":false,"nulls":"last"}]},"limit":1}}}, template: {"fingerprint":"081797135959"}, names: { input: {}, row: { created_at: ['createdAt', 'date'], organization_id: ['organizationId'], user: ['user', {}], user_id: ['userId'], visit: ['visit', { at: ['at', 'date'], user_id: ['userId'] }] } } })

/** A row of invited. */
export interface InvitedRow {
  readonly id: string
  readonly email: string
  readonly organizationId: string
}
export const invited = /* @__PURE__ */ defineQuery<{ workspace: string }, InvitedRow>('invited', { fingerprint: 'ec4a650c1b88', shape: {"of":"invitation","key":["id"],"columns":["id","email","organization_id"],"where":{"engine":"postgresql","columns":{"organization_id":{"type":"text"}},"where":{"op":"=","column":"organization_id","param":"workspace"}},"order":{"engine":"postgresql","columns":[{"name":"email","type":"text"},{"name":"id","type":"text"}],"keys":[{"column":"email","desc":false,"nulls":"last"},{"column":"id","desc":false,"nulls":"last"}]},"params":{"workspace":null}}, template: {"fingerprint":"0730263254eb"}, names: { input: {}, row: { organization_id: ['organizationId'] } } })

/** A row of myInvitations. */
export interface MyInvitationsRow {
  readonly id: string
  readonly email: string
  readonly organizationId: string
  readonly workspace: { readonly id: string; readonly name: string } | null
}
export const myInvitations = /* @__PURE__ */ defineQuery<tw.NoInput, MyInvitationsRow>('myInvitations', { fingerprint: '6a282d68df76', template: {"fingerprint":"a7014b63a4bb","shape":{"of":"invitation","key":["id"],"columns":["id","email","organization_id","workspace"],"where":{"engine":"postgresql","columns":{"email":{"type":"text"}},"where":{"op":"=","column":"email","param":"actor.email"}},"order":{"engine":"postgresql","columns":[{"name":"id","type":"text"}],"keys":[{"column":"id","desc":false,"nulls":"last"}]},"include":{"workspace":{"kind":"one","id":"86e43561b53f","on":{"id":"organization_id"},"of":"invitingWorkspace","key":["id"],"columns":["id","name"],"where":{"engine":"postgresql","columns":{"id":{"type":"text"}},"where":{"op":"and","args":[{"op":"=","column":"id","param":"parent.organization_id"},{"op":"const","value":true}]}},"order":{"engine":"postgresql","columns":[{"name":"id","type":"text"}],"keys":[{"column":"id","desc":false,"nulls":"last"}]},"limit":1}}}}, names: { input: {}, row: { organization_id: ['organizationId'], workspace: ['workspace', {}] } } })

export const startConversation = /* @__PURE__ */ defineMutation<{ id: string; workspace: string; title: string }, { readonly id: string; readonly organizationId: string; readonly title: string; readonly createdAt: Date }, Entities>('startConversation', { write: { of: 'conversation', key: ['id'], insert: { id: '$id', organization_id: '$workspace', title: '$title' }, defaults: { created_at: '$now' } }, fingerprint: 'ff7fb92de8ef', names: { input: {}, result: { created_at: ['createdAt', 'date'], organization_id: ['organizationId'] } } })

export const sendMessage = /* @__PURE__ */ defineMutation<{ body?: string | null; conversation: string; id: string }, { readonly id: string; readonly chat: string; readonly author: string; readonly createdAt: Date; readonly body: string | null; readonly message: Json; readonly position: number | null; readonly status: string | null; readonly stream: string | null; readonly claim: string | null; readonly version: number | null }, Entities>('sendMessage', { write: { of: 'message', key: ['id'], insert: { author: '$actor.id', body: '$body', chat: '$conversation', id: '$id' }, defaults: { body: null, claim: null, created_at: '$now', message: null, position: null, status: null, stream: null, version: null } }, fingerprint: '2cd13b7905c8', names: { input: {}, result: { created_at: ['createdAt', 'date'] } } })

export const markRead = /* @__PURE__ */ defineMutation<{ conversation: string; seen: Date }, { readonly conversationId: string; readonly userId: string; readonly seen: Date } | null, Entities>('markRead', { steps: [{ of: 'marker', key: ['conversation_id', 'user_id'], insert: { conversation_id: '$conversation', seen: '$seen', user_id: '$actor.id' }, where: { conversation_id: '$conversation', user_id: '$actor.id' }, update: { seen: '$seen' } }], fingerprint: '81491c63dd72', names: { input: { seen: ['seen', 'date'] }, result: { conversation_id: ['conversationId'], seen: ['seen', 'date'], user_id: ['userId'] } } })

export const share = /* @__PURE__ */ defineMutation<{ conversation: string; until: Date; id: string; member: string }, { readonly id: string; readonly conversationId: string; readonly memberId: string; readonly expiresAt: Date }, Entities>('share', { write: { of: 'link', also: ['ownLink'], key: ['id'], insert: { conversation_id: '$conversation', expires_at: '$until', id: '$id', member_id: '$member', secret: '$new.uuid' } }, fingerprint: '241bacdee7de', names: { input: { until: ['until', 'date'] }, result: { conversation_id: ['conversationId'], expires_at: ['expiresAt', 'date'], member_id: ['memberId'] } } })

export const revoke = /* @__PURE__ */ defineMutation<{ id: string }, null, Entities>('revoke', { write: { of: 'link', also: ['ownLink'], key: ['id'], delete: true }, fingerprint: 'fcd84967dcd5', names: { input: {}, result: {} } })

export const conversationChannel = /* @__PURE__ */ defineChannel('conversation.{id}')

export const replyStream = /* @__PURE__ */ defineStream('reply.{id}.{run}')

export const noteDocument = /* @__PURE__ */ defineDocument('note.{id}')
