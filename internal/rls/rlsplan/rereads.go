package rlsplan

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/survey"
	"github.com/tidewire/tidewire/internal/query"
)

// UnfollowedInterval is the default time between two reads of a result whose policies read a table
// that the change feed lacks. It is short, because a write to that table may revoke rows.
const UnfollowedInterval = 5 * time.Second

// planRereads notes and reports what the policies of a plan depend on that no change announces. It
// adds the tables that PostgreSQL's evaluation reads to the change feed.
func (pl *planner) planRereads(p *Plan, r *reach) error {
	if p.Kind == Evaluated {
		for _, d := range p.Depends {
			if err := pl.follow(p, d.Table); err != nil {
				return err
			}
		}
	}
	var cause string
	switch {
	case p.Clock, p.Kind == Evaluated && r.clock != "":
		cause = "the clock (" + r.clock + ")"
	case p.Kind == Evaluated:
		cause = r.dynamic
	}
	p.Interval = cmp.Or(p.Interval, cause)
	if cause != "" && p.Kind == Evaluated { // A translation follows the clock by the times in its rows.
		p.reportInterval(cause, "minute", "set every on the entity for another interval, or rewrite the policy")
	}
	return nil
}

// follow adds a table to the change feed, or notes in the plan that it cannot.
func (pl *planner) follow(p *Plan, table row.Name) error {
	if t := pl.db.Find(table); t != nil && pl.unpublished(t) {
		p.cannotFollow(table, table.String()+", which is not in the publication", t.Publish)
		return nil
	}
	err, asked := pl.followed[table]
	if !asked {
		_, err = pl.Database.Table(pl.ctx, table)
		pl.followed[table] = err
	}
	if errors.Is(err, feed.ErrNoTable) || errors.Is(err, feed.ErrTableUnfit) {
		p.cannotFollow(table, fmt.Sprintf("a table that cannot be followed (%v)", err), "make "+table.String()+" fit for replication, or rewrite the policy")
		return nil
	}
	return err
}

func (p *Plan) cannotFollow(table row.Name, cause, fix string) {
	p.Interval = cmp.Or(p.Interval, cause)
	p.Unfollowed = append(p.Unfollowed, table)
	p.reportInterval(cause, fmt.Sprint(UnfollowedInterval.Seconds(), " seconds"), fix)
}

func (p *Plan) reportInterval(cause, interval, fix string) {
	p.report(CodeInterval, "its policies depend on "+cause+", so results are reread every "+interval+
		" unless every sets another interval, revoked rows may stay that long, and row guards that read it need every in their row", fix)
}

// unpublished reports whether a table stays out of the change feed until an operator adds it.
func (pl *planner) unpublished(t *survey.Table) bool { return t.Publish != "" && !pl.AssumePublished }

// unpublishedIn returns such a table that the policies of a table reach and that their translation
// reads, or nil. A translation can need fewer tables than the policies, as when a branch is dead.
func (pl *planner) unpublishedIn(r *reach, t *survey.Table, condition string) *survey.Table {
	first := slices.IndexFunc(r.tables, pl.unpublished)
	if first < 0 {
		return nil
	}
	def := query.Definition{Name: Prefix, Visible: condition, Every: time.Minute} // Any interval allows $now.
	compiled, err := query.CompileWith(def, t.Def, query.Catalog{Table: pl.db.Describe, Rules: pl.set.Rules, Entities: pl.set.Inner})
	if err != nil {
		return r.tables[first] // PostgreSQL's own evaluation is right whatever the rule reads.
	}
	inner := compiled.InnerTables()
	for _, reached := range r.tables {
		if pl.unpublished(reached) && slices.Contains(inner, reached.Def) {
			return reached
		}
	}
	return nil
}
