package tidewire

import "github.com/tidewire/tidewire/internal/node"

// These are described in internal/node.
type (
	Access               = node.Access
	AckState             = node.AckState
	Acks                 = node.Acks
	Action               = node.Action
	Actor                = node.Actor
	Bounds               = node.Bounds
	ChannelOptions       = node.ChannelOptions
	Cluster              = node.Cluster
	DocumentOptions      = node.DocumentOptions
	DurableStreamOptions = node.DurableStreamOptions
	Entity               = node.Entity
	Grant                = node.Grant
	Guard                = node.Guard
	History              = node.History
	HistoryPage          = node.HistoryPage
	HistorySince         = node.HistorySince
	Include              = node.Include
	Incoming             = node.Incoming
	Input                = node.Input
	Limits               = node.Limits
	Message              = node.Message
	MutateOptions        = node.MutateOptions
	Mutation             = node.Mutation
	Node                 = node.Node
	ObjectOptions        = node.ObjectOptions
	Operation            = node.Operation
	Options              = node.Options
	Policy               = node.Policy
	Problem              = node.Problem
	ProblemPosition      = node.ProblemPosition
	PublishOptions       = node.PublishOptions
	Published            = node.Published
	Query                = node.Query
	ReloadResult         = node.ReloadResult
	RowGuard             = node.RowGuard
	RowSecurity          = node.RowSecurity
	Rule                 = node.Rule
	Set                  = node.Set
	Stats                = node.Stats
	Step                 = node.Step
	WebhookBatch         = node.WebhookBatch
	WebhookEvent         = node.WebhookEvent
	WebhookProgress      = node.WebhookProgress
	WebhookRecord        = node.WebhookRecord
	WebhookType          = node.WebhookType
	Write                = node.Write
)

// These are described in internal/node.
const (
	ActionMutate        = node.ActionMutate
	ActionPresence      = node.ActionPresence
	ActionPublish       = node.ActionPublish
	ActionQuery         = node.ActionQuery
	ActionSubscribe     = node.ActionSubscribe
	MaxHistoryPage      = node.MaxHistoryPage
	PolicyCatchUp       = node.PolicyCatchUp
	PolicyDisconnect    = node.PolicyDisconnect
	PolicyDropNewest    = node.PolicyDropNewest
	PolicyDropOldest    = node.PolicyDropOldest
	PolicyLatest        = node.PolicyLatest
	WebhookChanged      = node.WebhookChanged
	WebhookClosed       = node.WebhookClosed
	WebhookCommitted    = node.WebhookCommitted
	WebhookConnected    = node.WebhookConnected
	WebhookDisconnected = node.WebhookDisconnected
	WebhookJoined       = node.WebhookJoined
	WebhookLeft         = node.WebhookLeft
	WebhookOccupied     = node.WebhookOccupied
	WebhookReset        = node.WebhookReset
	WebhookVacated      = node.WebhookVacated
)

// These are described in internal/node.
var (
	AuthenticateWith   = node.AuthenticateWith
	Authenticated      = node.Authenticated
	ChannelName        = node.ChannelName
	ErrDenied          = node.ErrDenied
	ErrHandled         = node.ErrHandled
	New                = node.New
	Public             = node.Public
	ReadOnly           = node.ReadOnly
	ReauthenticateWith = node.ReauthenticateWith
	Refuse             = node.Refuse
)
