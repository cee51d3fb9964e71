// The responses of the admin API; docs/openapi.yaml describes them.

export interface List<T> {
  items: T[]
  next?: string
  partial: boolean
  nodes: { asked: number; answered: number }
}

export interface Key {
  name: string
  role: 'backend' | 'view' | 'read' | 'admin'
}

export interface Finding {
  code: string
  severity: 'critical' | 'warning'
  subject: string
  message: string
  fix: string
  actor?: string
  connection?: string
}

export interface Sample {
  time: string
  values: Record<string, number>
}

export interface Channel {
  name: string
  subscribers: number
  rate: number
  dropped: number
}

export interface Subscription {
  channel?: string
  query?: string
  document?: string
  stream?: string
  object?: string
  ticket?: true
  route?: string
  queued: number
  missed: number
  behind: boolean
  rejected?: true
  missingClaims?: string[]
  input?: string
  asActor?: string
}

export interface Connection {
  id: string
  session: string
  actor: string
  node: string
  protocol: string
  since: string
  queuedBytes: number
  subscriptionCount: number
  slowAt?: string
  closed?: boolean
  backend?: boolean
  claims?: string[]
  subscriptions?: Subscription[]
}

export interface TraceEvent {
  time: string
  count: number
  node: string
  type: string
  connection?: string
  actor?: string
  address?: string
  name?: string
  bytes?: number
  code?: string
  message?: string
  detail?: string
  rule?: string
  durationMs?: number
  unverified?: boolean
  operands?: { name: string; value?: string; missing?: boolean }[]
}

export interface Query {
  name: string
  table: string
  class?: string
  reason?: string
  results: number
  reads: number
  readMs: number
  runningMs?: number
  inputs?: string[]
  plan?: string[]
  advice?: { problem: string; fix: string; urgent: boolean }[]
  error?: string
}

export interface Result {
  node: string
  actor: string
  asActor: string
  input: string
  subscribers: number
  reads: number
  readMs: number
  sql: string
}

export interface Write {
  time: string
  node: string
  actor: string
  mutation: string
  rows?: { entity: string; key: string }[]
  omitted?: number
  matchedNone?: true
}

export interface Explanation {
  reason: string
  error?: string
  guard?: string
  steps?: { depth: number; holds: boolean; text: string }[]
}

export interface Mutation {
  name: string
  calls: number
  rejected: number
  failed: number
  timeMs: number
}

export interface ClusterNode {
  name: string
  build?: string
  version?: string
  reachable: boolean
  stoodDown?: string
  connections: number
  transports?: Record<string, number>
  channels: number
  results: number
  lagMs?: number
  webhooks?: WebhookStatus
  committed?: CommittedStatus
}

export interface CommittedStatus {
  backlog: number
  backlogSeconds: number
  setAside: number
  delayed: boolean
  error?: string
  lastFailure?: string
}

export interface WebhookStatus {
  partitions: number
  backlog: number
  backlogSeconds: number
  failing: boolean
  delivered: number
  dropped: number
  lastError?: string
  lastErrorAt?: string
}

export interface Blocker {
  process: number
  role?: string
  application?: string
  state?: string
  command?: string
  seconds?: number
  waiting?: boolean
  table?: string
}

export interface Operation {
  node: string
  kind: string
  name: string
  actors?: string[]
  inputs?: string[]
  began: string
  phase?: string
  outcome?: string
  durationMs: number
  phasesMs: Record<string, number>
  blockers?: Blocker[]
}
