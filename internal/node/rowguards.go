package node

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/actorjson"
	"github.com/tidewire/tidewire/internal/node/keyreuse"
	"github.com/tidewire/tidewire/internal/node/rest"
	"github.com/tidewire/tidewire/internal/node/rowguard"
	"github.com/tidewire/tidewire/wire"
)

// RowGuard lets a row of the database decide who may use a channel or an object: see
// [ChannelOptions].Row.
type RowGuard = access.RowGuard

// RowGuards returns nil if the node has no database.
func (n *Node) RowGuards() *rowguard.Guards { return n.rowGuards }

func (n *Node) initRowGuards() {
	if n.queries == nil {
		return
	}
	guards := rowguard.New(rowguard.Options{
		Engine: n.queries.RowChecks(), Limit: n.opts.Limits.RowGuards, Waits: n.gate.Waits,
		Timeout: n.opts.CommandTimeout, Silence: n.opts.ReauthorizeInterval, Logger: n.log,
		Unsupported: n.uncheckedReuse,
	})
	guards.Follower = n.newLedger(guards)
	n.rowGuards = guards
	for _, link := range n.rowGuardUsers() {
		link.Guards = guards
	}
	register(n.registry, guards.Stats, rowGuardMetrics)
}

// hasPartialLedger reports whether the ledger of reused keys lacks its tables in the database.
func (n *Node) hasPartialLedger() bool {
	engine := n.opts.Database.Engine()
	return sqldialect.Check(engine) == nil && sqldialect.Of(engine).PartialLedger
}

// uncheckedReuse refuses a rule whose data could go to a later row with the same key, because the
// ledger is partial and the database does not generate the key.
func (n *Node) uncheckedReuse(ctx context.Context, rule *rowguard.Rule) (why string) {
	if !n.hasPartialLedger() || rule.NeverReused || rule.IsTransient {
		return ""
	}
	catalog, engine := n.queries.Catalog(ctx), n.opts.Database.Engine()
	table, err := catalog.Table(row.ParseName(engine, catalog.Entities[rule.Entity].From))
	if err != nil { // The rule fails when it is used.
		return ""
	}
	dialect := sqldialect.Of(engine)
	if slices.ContainsFunc(table.Key, func(c int) bool { return table.Columns[c].Default == dialect.CountedKey }) {
		return ""
	}
	const format = "%s has no full check of reused keys: set never_reused: true if no key of %s ever comes back, or %s"
	return fmt.Sprintf(format, dialect.Title, table.Table, dialect.KeyAdvice)
}

// newLedger returns the ledger of reused keys, and gives it to the parts that retain data.
func (n *Node) newLedger(guards *rowguard.Guards) *keyreuse.Ledger {
	n.documents.Rows.Keeper.Store = n.durable.Store
	links := n.rowGuardUsers()
	keepers := map[string]*keyreuse.Keeper{}
	for kind, link := range links {
		keepers[kind] = link.Keeper
	}
	ledger := keyreuse.New(guards, keyreuse.Options{
		Engine: n.queries.RowChecks(), Database: n.opts.Database, Keepers: keepers, Timeout: n.opts.CommandTimeout, Logger: n.log,
	})
	for _, link := range links {
		link.Ledger = ledger
	}
	return ledger
}

// rowGuardUsers returns the parts of the node whose patterns may have row guards, by their kind.
func (n *Node) rowGuardUsers() map[string]*keyreuse.Link {
	return map[string]*keyreuse.Link{
		"channel": &n.channels.Rows, "object": &n.objects.Rows,
		"stream": &n.durable.Rows, "document": &n.documents.Rows,
	}
}

// serveRowGuard is GET /v1/row-guards/{kind}/{name}?actor=JSON&action=publish.
func (n *Node) serveRowGuard(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), n.opts.CommandTimeout)
	defer cancel()
	explanation, err := n.explainRowGuard(r.WithContext(ctx))
	if err != nil {
		n.problems.Write(w, err)
		return
	}
	rest.Answer(w, explanation)
}

// serveAdoption is POST /v1/row-guards/{kind}/{name}/adopt.
func (n *Node) serveAdoption(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), n.opts.CommandTimeout)
	defer cancel()
	rule, err := n.rowGuardOf(r.PathValue("kind"), r.PathValue("name"))
	if err == nil {
		err = n.durable.Rows.Ledger.Adopt(ctx, rule, r.PathValue("name"))
	}
	if err != nil {
		n.problems.Write(w, err)
		return
	}
	w.WriteHeader(http.StatusNoContent)
}

func (n *Node) rowGuardOf(kind, name string) (*rowguard.Rule, error) {
	users := n.rowGuardUsers()
	if users[kind] == nil {
		return nil, wire.Errorf(wire.CodeNotFound, "the kind is %.64q, want one of %s", kind, strings.Join(slices.Sorted(maps.Keys(users)), ", "))
	}
	rule := users[kind].RuleOf(name)
	if rule == nil {
		return nil, wire.Errorf(wire.CodeNotFound, "the %s %.255q has no row guard", kind, name)
	}
	return rule, nil
}

func (n *Node) explainRowGuard(r *http.Request) (any, error) {
	kind, name := r.PathValue("kind"), r.PathValue("name")
	rule, err := n.rowGuardOf(kind, name)
	if err != nil {
		return nil, err
	}
	action := access.Action(r.URL.Query().Get("action"))
	if action != "" && action != access.Subscribe && action != access.Publish {
		return nil, wire.Errorf(wire.CodeQueryInvalid, "action is %.64q, want subscribe or publish", action)
	}
	actor, err := actorjson.Parse([]byte(r.URL.Query().Get("actor")))
	if err != nil {
		return nil, err
	}
	request := rowguard.Request{Rule: rule, Name: name, Actor: actor, Action: action}
	if kind == "document" {
		return n.documents.Explain(r.Context(), request)
	}
	return n.rowGuards.Explain(r.Context(), request)
}

var rowGuardMetrics = []metric[rowguard.Stats]{
	{
		"tidewire_row_guards", "Pairs of a row and an actor that row guards follow, including cached ones.",
		func(s rowguard.Stats) float64 { return float64(s.Checks) },
	},
	{
		"tidewire_row_guard_probes_total", "Probes of the change feed for row guards.",
		func(s rowguard.Stats) float64 { return float64(s.Rounds) },
	},
	{
		"tidewire_row_guard_failures_total", "Decisions of row guards that failed, because the database was unavailable or a rule no longer fits it.",
		func(s rowguard.Stats) float64 { return float64(s.Failures) },
	},
	{
		"tidewire_row_guard_dropped_total", "Messages that did not fit into a channel's queue while it waited for the change feed.",
		func(s rowguard.Stats) float64 { return float64(s.Dropped) },
	},
}
