package write

import (
	"context"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/db/lineage"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/db/sqltx"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// knownColumns says what the client knows of a statement's result without a query.
type knownColumns map[returnedName]knownColumn

type returnedName struct{ row, origin string }

func returnedNameOf(c sqltx.Column) returnedName { return returnedName{c.Alias, c.Origin} }

type knownColumn struct {
	// params are those that the statement stores in the column, if the client knows all of them.
	params []string
	// isPredictable means that the value follows from the one before the write.
	isPredictable bool
}

// isClientParam is [source.isKnownToClient] for a parameter of a statement.
func isClientParam(name string) bool { return isInput(name) || name == actorPrefix+"id" }

// knownOf takes the columns of statement n.
func (w *Write) knownOf(ctx context.Context, n int, columns []sqltx.Column, tables map[row.Name]*row.Table) knownColumns {
	parsed := w.sql[n].lineage
	isPredictable := func(param string) bool { return isClientParam(param) || param == now }
	all := knownColumns{}
	for i, from := range parsed.Rows(columns) {
		c := columns[i]
		t := tables[c.Table]
		if t == nil {
			continue
		}
		known := knownColumn{params: parsed.StoredParams(from, t, c.Origin)}
		if slices.ContainsFunc(known.params, func(param string) bool { return !isClientParam(param) }) {
			known.params = nil
		}
		isWrittenEarlier := slices.ContainsFunc(w.sql[:n], func(s statement) bool { return s.lineage.Names(c.Table.Table) })
		if known.params == nil && !isWrittenEarlier && parsed.IsPredictable(from, c.Origin, isPredictable) {
			known.isPredictable = !w.triggerMaySet(ctx, c)
		}
		all[returnedNameOf(c)] = known
	}
	return all
}

// suppliedIn returns the columns of a returned row that hold what the client has sent.
func (all knownColumns) suppliedIn(columns []sqltx.Column, r row.Row, in *input) (supplied []returnedName) {
	for i, c := range columns {
		isStored := func(param string) bool {
			raw, err := in.value(param)
			return err == nil && isStoredAs(withoutLabels(c.Type), raw, r[i])
		}
		if slices.ContainsFunc(all[returnedNameOf(c)].params, isStored) {
			supplied = append(supplied, returnedNameOf(c))
		}
	}
	return supplied
}

// beforeUpdateTriggers selects the language, the source and the arguments of each trigger that can
// replace an updated row. A rewrite rule counts as one in an unknown language.
const beforeUpdateTriggers = `SELECT lanname::text, prosrc, pg_catalog.encode(tgargs, 'escape')
	FROM pg_catalog.pg_trigger JOIN pg_catalog.pg_proc f ON f.oid = tgfoid JOIN pg_catalog.pg_language l ON l.oid = prolang
	WHERE tgrelid = ANY (` + tableFamily + `) AND tgenabled <> 'D' AND tgtype & 3 = 3
		AND (tgtype & 16 <> 0 OR tgrelid <> $1::regclass AND tgtype & 4 <> 0)
	UNION ALL SELECT '', '', '' FROM pg_catalog.pg_rewrite WHERE ev_class = $1::regclass AND ev_type = '2' AND is_instead`

// triggerMaySet reports whether an UPDATE may return another value than it assigns to a column.
func (w *Write) triggerMaySet(ctx context.Context, c sqltx.Column) bool {
	if w.db.Engine() == row.SQLite { // Its triggers cannot replace the row.
		return false
	}
	text := row.Column{Type: row.Type{Kind: row.Text}}
	q := feed.Select{SQL: beforeUpdateTriggers, Args: []any{sqltext.QuoteTable(c.Table)}}
	q.Table = &row.Table{Engine: row.PostgreSQL, Columns: []row.Column{text, text, text}}
	var triggers []row.Row
	err := w.db.Read(ctx, func(s feed.Snapshot) (err error) {
		triggers, err = s.Select(ctx, q)
		return err
	})
	return err != nil || slices.ContainsFunc(triggers, func(trigger row.Row) bool {
		switch language, source, args := trigger[0].Text(), trigger[1].Text(), trigger[2].Text(); language {
		case "plpgsql":
			return lineage.TriggerMaySet(source, c.Origin)
		case "c", "internal": // moddatetime and tsvector_update_trigger are told their columns.
			return slices.Contains(strings.Split(args, `\000`), c.Origin)
		}
		return true
	})
}
