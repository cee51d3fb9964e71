// Written by `tidewire types`. Do not edit.
// Options: --local
import type * as tw from 'tidewire'
import { defineChannel, defineEntity, defineMutation, defineQuery } from 'tidewire'

/** A record of comment. */
export interface CommentRecord {
  readonly id: string
  readonly issue_id: string
  readonly author_id: string
  readonly body: string
  readonly created: number | string
}
export const commentRecord = /* @__PURE__ */ defineEntity<CommentRecord>('comment')

/** A record of issue. */
export interface IssueRecord {
  readonly id: string
  readonly project_id: string
  readonly title: string
  readonly body: string
  readonly state: string
  readonly priority: number
  readonly assignee_id: string | null
  readonly created: number | string
}
export const issueRecord = /* @__PURE__ */ defineEntity<IssueRecord>('issue')

/** A record of label. */
export interface LabelRecord {
  readonly id: string
  readonly name: string
  readonly hue: number
}
export const labelRecord = /* @__PURE__ */ defineEntity<LabelRecord>('label')

/** A record of membership. */
export interface MembershipRecord {
  readonly project_id: string
  readonly user_id: string
}
export const membershipRecord = /* @__PURE__ */ defineEntity<MembershipRecord>('membership')

/** A record of project. */
export interface ProjectRecord {
  readonly id: string
  readonly name: string
  readonly owner_id: string
}
export const projectRecord = /* @__PURE__ */ defineEntity<ProjectRecord>('project')

/** A record of tag. */
export interface TagRecord {
  readonly issue_id: string
  readonly label_id: string
}
export const tagRecord = /* @__PURE__ */ defineEntity<TagRecord>('tag')

/** A record of user. */
export interface UserRecord {
  readonly id: string
  readonly name: string
}
export const userRecord = /* @__PURE__ */ defineEntity<UserRecord>('user')

/** A record of visit. */
export interface VisitRecord {
  readonly id: string
  readonly issue_id: string
  readonly user_id: string
  readonly seen: number | string
}
export const visitRecord = /* @__PURE__ */ defineEntity<VisitRecord>('visit')

/** The records that an optimistic update can change. */
export interface Entities {
  readonly comment: CommentRecord
  readonly issue: IssueRecord
  readonly label: LabelRecord
  readonly membership: MembershipRecord
  readonly project: ProjectRecord
  readonly tag: TagRecord
  readonly user: UserRecord
  readonly visit: VisitRecord
}

/** A row of users. */
export interface UsersRow {
  readonly id: string
  readonly name: string
}
export const users = /* @__PURE__ */ defineQuery<tw.NoInput, UsersRow>('users', { fingerprint: '6b883605ddff', shape: {"of":"user","key":["id"],"columns":["id","name"],"order":{"engine":"sqlite","columns":[{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"id","desc":false,"nulls":"first"}]},"params":{}}, template: {"fingerprint":"3588187bd676"} })

/** A row of labels. */
export interface LabelsRow {
  readonly id: string
  readonly name: string
  readonly hue: number
}
export const labels = /* @__PURE__ */ defineQuery<tw.NoInput, LabelsRow>('labels', { fingerprint: 'a195bda7803a', shape: {"of":"label","key":["id"],"columns":["id","name","hue"],"order":{"engine":"sqlite","columns":[{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"id","desc":false,"nulls":"first"}]},"params":{}}, template: {"fingerprint":"085bd8be222a"} })

/** A row of projects. */
export interface ProjectsRow {
  readonly id: string
  readonly name: string
  readonly owner_id: string
  readonly members: ReadonlyArray<{ readonly project_id: string; readonly user_id: string }>
}
export const projects = /* @__PURE__ */ defineQuery<tw.NoInput, ProjectsRow>('projects', { fingerprint: '025daba7b76a', shape: {"of":"project","key":["id"],"columns":["id","name","owner_id","members"],"order":{"engine":"sqlite","columns":[{"name":"name","type":"text","affinity":"text"},{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"name","desc":false,"nulls":"first"},{"column":"id","desc":false,"nulls":"first"}]},"params":{},"include":{"members":{"kind":"many","id":"e73f8fb75109","on":{"project_id":"id"},"of":"membership","key":["project_id","user_id"],"columns":["project_id","user_id"],"where":{"engine":"sqlite","columns":{"project_id":{"type":"text","affinity":"text"}},"where":{"op":"=","column":"project_id","param":"parent.id"}},"order":{"engine":"sqlite","columns":[{"name":"project_id","type":"text","affinity":"text"},{"name":"user_id","type":"text","affinity":"text"}],"keys":[{"column":"project_id","desc":false,"nulls":"first"},{"column":"user_id","desc":false,"nulls":"first"}]}}}}, template: {"fingerprint":"1a0cc1769360"} })

/** A row of issues. */
export interface IssuesRow {
  readonly id: string
  readonly project_id: string
  readonly title: string
  readonly body: string
  readonly state: string
  readonly priority: number
  readonly assignee_id: string | null
  readonly created: number | string
  readonly assignee: { readonly id: string; readonly name: string } | null
  readonly comments: number
  readonly labels: ReadonlyArray<{ readonly id: string; readonly name: string; readonly hue: number }>
  readonly lastReply: number | string | null
  readonly visit: { readonly id: string; readonly issue_id: string; readonly user_id: string; readonly seen: number | string } | null
}
export const issues = /* @__PURE__ */ defineQuery<{ project: string; search?: string | null; filter?: tw.Filter<{ assignee_id: string | null; priority: number; state: string }, { labels: { id: string } }>; sort?: tw.Sort<'created' | 'priority' | 'relevance' | 'title'>; limit?: number; from?: object; reverse?: boolean }, IssuesRow>('issues', { fingerprint: '29d4defcc178', reserved: ['filter', 'sort'], shape: {"of":"issue","key":["id"],"columns":["id","project_id","title","body","state","priority","assignee_id","created","assignee","comments","labels","lastReply","visit"],"where":{"engine":"sqlite","columns":{"id":{"type":"text","affinity":"text"},"project_id":{"type":"text","affinity":"text"},"title":{"type":"text","affinity":"text"}},"where":{"op":"and","args":[{"op":"=","column":"project_id","param":"project"},{"op":"expression","exact":false,"search":{"columns":["title"],"param":"search"}}]}},"order":{"engine":"sqlite","columns":[{"name":"created","type":"int","affinity":"integer"},{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"created","desc":true,"nulls":"last"},{"column":"id","desc":false,"nulls":"first"}]},"limit":41,"page":{"size":40,"max":320},"params":{"project":null,"search":null},"include":{"assignee":{"kind":"one","id":"2109033288ca","on":{"id":"assignee_id"},"of":"user","key":["id"],"columns":["id","name"],"where":{"engine":"sqlite","columns":{"id":{"type":"text","affinity":"text"}},"where":{"op":"=","column":"id","param":"parent.assignee_id"}},"order":{"engine":"sqlite","columns":[{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"id","desc":false,"nulls":"first"}]},"limit":1},"comments":{"kind":"count","id":"234a313ef749","counted":{"of":"comment","key":["id"],"on":{"issue_id":"id"},"where":{"engine":"sqlite","columns":{"issue_id":{"type":"text","affinity":"text"}},"where":{"op":"=","column":"issue_id","param":"parent.id"}}}},"labels":{"kind":"many","id":"cc1b638025a8","through":[{"of":"tag","key":["issue_id","label_id"],"parent":"issue_id","related":"label_id"}],"of":"label","key":["id"],"columns":["id","name","hue"],"where":{"engine":"sqlite","columns":{"id":{"type":"text","affinity":"text"}},"where":{"op":"set","column":"id","exact":false}},"order":{"engine":"sqlite","columns":[{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"id","desc":false,"nulls":"first"}]}},"lastReply":{"kind":"max","id":"4b9cded12683"},"visit":{"kind":"one","id":"7be15b3270b5","on":{"issue_id":"id"},"of":"visit","key":["id"],"columns":["id","issue_id","user_id","seen"],"where":{"engine":"sqlite","columns":{"issue_id":{"type":"text","affinity":"text"},"user_id":{"type":"text","affinity":"text"}},"where":{"op":"and","args":[{"op":"=","column":"issue_id","param":"parent.id"},{"op":"=","column":"user_id","param":"actor.id"}]}},"order":{"engine":"sqlite","columns":[{"name":"seen","type":"int","affinity":"integer"},{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"seen","desc":true,"nulls":"last"},{"column":"id","desc":false,"nulls":"first"}]},"limit":1}}}, template: {"fingerprint":"fc0633ae6898","defaults":{"search":null},"filter":{"assignee_id":{"type":"text","affinity":"text"},"priority":{"type":"int","affinity":"integer"},"state":{"type":"text","affinity":"text"}},"sort":{"created":{"engine":"sqlite","columns":[{"name":"created","type":"int","affinity":"integer"},{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"created","desc":false,"nulls":"first"},{"column":"id","desc":false,"nulls":"first"}]},"priority":{"engine":"sqlite","columns":[{"name":"priority","type":"int","affinity":"integer"},{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"priority","desc":false,"nulls":"first"},{"column":"id","desc":false,"nulls":"first"}]},"relevance":{"engine":"sqlite","columns":[{"name":"relevance","type":"float"},{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"relevance","desc":false,"nulls":"first"},{"column":"id","desc":false,"nulls":"first"}]},"title":{"engine":"sqlite","columns":[{"name":"title","type":"text","affinity":"text"},{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"title","desc":false,"nulls":"first"},{"column":"id","desc":false,"nulls":"first"}]}}} })

/** A row of issue. */
export interface IssueRow {
  readonly id: string
  readonly project_id: string
  readonly title: string
  readonly body: string
  readonly state: string
  readonly priority: number
  readonly assignee_id: string | null
  readonly created: number | string
  readonly comments: ReadonlyArray<{ readonly id: string; readonly issue_id: string; readonly author_id: string; readonly body: string; readonly created: number | string; readonly author: { readonly id: string; readonly name: string } | null }>
  readonly labels: ReadonlyArray<{ readonly id: string; readonly name: string; readonly hue: number }>
  readonly visit: { readonly id: string; readonly issue_id: string; readonly user_id: string; readonly seen: number | string } | null
}
export const issue = /* @__PURE__ */ defineQuery<{ id: string }, IssueRow>('issue', { fingerprint: '5cd8b4c03e58', shape: {"of":"issue","key":["id"],"columns":["id","project_id","title","body","state","priority","assignee_id","created","comments","labels","visit"],"where":{"engine":"sqlite","columns":{"id":{"type":"text","affinity":"text"}},"where":{"op":"=","column":"id","param":"id"}},"order":{"engine":"sqlite","columns":[{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"id","desc":false,"nulls":"first"}]},"params":{"id":null},"include":{"comments":{"kind":"many","id":"6b110f88fd24","on":{"issue_id":"id"},"of":"comment","key":["id"],"columns":["id","issue_id","author_id","body","created","author"],"where":{"engine":"sqlite","columns":{"issue_id":{"type":"text","affinity":"text"}},"where":{"op":"=","column":"issue_id","param":"parent.id"}},"order":{"engine":"sqlite","columns":[{"name":"created","type":"int","affinity":"integer"},{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"created","desc":false,"nulls":"first"},{"column":"id","desc":false,"nulls":"first"}]},"include":{"author":{"kind":"one","id":"af6ed7a21e84","on":{"id":"author_id"},"of":"user","key":["id"],"columns":["id","name"],"where":{"engine":"sqlite","columns":{"id":{"type":"text","affinity":"text"}},"where":{"op":"=","column":"id","param":"parent.author_id"}},"order":{"engine":"sqlite","columns":[{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"id","desc":false,"nulls":"first"}]},"limit":1}}},"labels":{"kind":"many","id":"cc1b638025a8","through":[{"of":"tag","key":["issue_id","label_id"],"parent":"issue_id","related":"label_id"}],"of":"label","key":["id"],"columns":["id","name","hue"],"where":{"engine":"sqlite","columns":{"id":{"type":"text","affinity":"text"}},"where":{"op":"set","column":"id","exact":false}},"order":{"engine":"sqlite","columns":[{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"id","desc":false,"nulls":"first"}]}},"visit":{"kind":"one","id":"7be15b3270b5","on":{"issue_id":"id"},"of":"visit","key":["id"],"columns":["id","issue_id","user_id","seen"],"where":{"engine":"sqlite","columns":{"issue_id":{"type":"text","affinity":"text"},"user_id":{"type":"text","affinity":"text"}},"where":{"op":"and","args":[{"op":"=","column":"issue_id","param":"parent.id"},{"op":"=","column":"user_id","param":"actor.id"}]}},"order":{"engine":"sqlite","columns":[{"name":"seen","type":"int","affinity":"integer"},{"name":"id","type":"text","affinity":"text"}],"keys":[{"column":"seen","desc":true,"nulls":"last"},{"column":"id","desc":false,"nulls":"first"}]},"limit":1}}}, template: {"fingerprint":"09881e923501"} })

export const createProject = /* @__PURE__ */ defineMutation<{ id: string; name: string }, { readonly id: string; readonly name: string; readonly owner_id: string }, Entities>('createProject', { write: { of: 'project', key: ['id'], insert: { id: '$id', name: '$name', owner_id: '$actor.id' } }, fingerprint: 'f291fe6a0db8' })

export const addMember = /* @__PURE__ */ defineMutation<{ project_id: string; user_id: string }, { readonly project_id: string; readonly user_id: string }, Entities>('addMember', { write: { of: 'membership', key: ['project_id', 'user_id'], insert: { project_id: '$project_id', user_id: '$user_id' } }, fingerprint: '44a0654da926' })

export const removeMember = /* @__PURE__ */ defineMutation<{ project_id: string; user_id: string }, null, Entities>('removeMember', { write: { of: 'membership', key: ['project_id', 'user_id'], delete: true }, fingerprint: '44a0654da926' })

export const createIssue = /* @__PURE__ */ defineMutation<{ id: string; project: string; title: string }, { readonly id: string; readonly project_id: string; readonly title: string; readonly body: string; readonly state: string; readonly priority: number; readonly assignee_id: string | null; readonly created: number | string }, Entities>('createIssue', { write: { of: 'issue', key: ['id'], insert: { created: '$now.ms', id: '$id', project_id: '$project', title: '$title' }, defaults: { assignee_id: null, body: '', priority: 1, state: 'open' } }, fingerprint: '1c004cf60645' })

export const editIssue = /* @__PURE__ */ defineMutation<{ id: string; assignee?: string | null; body?: string; priority?: number; state?: string; title?: string }, null, Entities>('editIssue', { write: { of: 'issue', key: ['id'], update: { assignee_id: '$assignee', body: '$body', priority: '$priority', state: '$state', title: '$title' } }, conflict: 'server-wins', fingerprint: '90ea3a14c209' })

export const addTag = /* @__PURE__ */ defineMutation<{ issue_id: string; label_id: string }, { readonly issue_id: string; readonly label_id: string }, Entities>('addTag', { write: { of: 'tag', key: ['issue_id', 'label_id'], insert: { issue_id: '$issue_id', label_id: '$label_id' } }, fingerprint: '1e43138a278c' })

export const removeTag = /* @__PURE__ */ defineMutation<{ issue_id: string; label_id: string }, null, Entities>('removeTag', { write: { of: 'tag', key: ['issue_id', 'label_id'], delete: true }, fingerprint: '1e43138a278c' })

export const addComment = /* @__PURE__ */ defineMutation<{ body: string; id: string; issue: string }, { readonly id: string; readonly issue_id: string; readonly author_id: string; readonly body: string; readonly created?: number | string }, Entities>('addComment', { write: { of: 'comment', key: ['id'], insert: { author_id: '$actor.id', body: '$body', created: '$now.ms', id: '$id', issue_id: '$issue' } }, fingerprint: 'afa8608cdde5' })

export const markRead = /* @__PURE__ */ defineMutation<{ id: string; issue: string; seen: number | string }, { readonly id: string; readonly issue_id: string; readonly user_id: string; readonly seen: number | string }, Entities>('markRead', { write: { of: 'visit', key: ['id'], insert: { id: '$id', issue_id: '$issue', seen: '$seen', user_id: '$actor.id' } }, fingerprint: '3e1c533fdd6b' })

export const onlineChannel = /* @__PURE__ */ defineChannel('online')
