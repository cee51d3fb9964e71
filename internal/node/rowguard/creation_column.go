package rowguard

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/lanes"
	"github.com/tidewire/tidewire/internal/db/rowscan"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// A time of creation identifies a row only if a later row gets another one. A column can have the
// right name and still be a constant, by its default or because the application never sets it. If
// clients may set it, they can give a new row the time of a deleted one.

// sampledRows are read at each end of a table.
const sampledRows = 50

// variation says whether the rows of a table get different times of creation.
type variation uint8

const (
	mayVary variation = iota // there are too few rows to tell
	varies
	isConstant
)

// timing describes the column with the times of creation. It has no name if there is none.
type timing struct {
	column    row.Column
	variation variation
	// fixedDefault is set if the default is a constant. The other times still identify their rows.
	fixedDefault creation
	// isWritable means that clients may set the column.
	isWritable bool
}

// TimeAdvice says what a table lacks for its rows to be told from earlier ones with their keys. It
// is empty if nothing is missing, or if that cannot be found out. Clients may set the writable
// columns.
func TimeAdvice(ctx context.Context, db feed.Database, table *row.Table, writable []string) (advice string) {
	name := timingOf(ctx, db, table, timing{}).identifyingColumn()
	if name == "" {
		return "give the table an indexed created_at column that defaults to the present time, differs from row to row, and that Tidewire may read"
	}
	if slices.Contains(writable, name) {
		return "remove " + name + " from writable, and let the server or the database set it"
	}
	column := table.Column(name)
	_ = db.Read(lanes.Repeatable(ctx), func(s feed.Snapshot) error {
		isSearchable, err := rowscan.IsSearchable(ctx, s, table, column)
		if err != nil {
			return err
		}
		if !isSearchable {
			advice = "index its column " + name
			return nil
		}
		ends, err := rowscan.AtBothEnds(ctx, s, table, column, 1)
		if len(ends) == 0 {
			return err
		}
		sharing, err := rowscan.WithKey(ctx, s, rowscan.Keyed{Table: table, Key: []int{column}}, ends[0], table.Key, maxTwins+1)
		if len(sharing) > maxTwins {
			advice = "give different past times to the rows that share one " + name
		}
		return err
	})
	return advice
}

func (t timing) identifyingColumn() string {
	c := t.column
	if t.isWritable || t.variation == isConstant || t.fixedDefault != (creation{}) || !isAlwaysSet(c) || strings.EqualFold(c.Type.Name, "date") {
		return ""
	}
	return c.Name
}

// isShared reports whether a later row may get the same time.
func (t timing) isShared(c creation) bool {
	return c != creation{} && (t.isWritable || t.variation == isConstant || c == t.fixedDefault)
}

func isAlwaysSet(c row.Column) bool { return c.NotNull || c.Default != "" }

// timingOf keeps what was known if the table cannot be read, or if its times were seen to vary.
func timingOf(ctx context.Context, db feed.Database, table *row.Table, known timing) timing {
	isCandidate := func(c row.Column) bool { return isCreationColumn(c.Name) && c.Type.Kind != row.Bool && !c.Unreadable }
	i := slices.IndexFunc(table.Columns, func(c row.Column) bool { return isCandidate(c) && isAlwaysSet(c) })
	if i < 0 {
		i = slices.IndexFunc(table.Columns, isCandidate)
	}
	if i < 0 {
		return timing{}
	}
	t := timing{column: table.Columns[i]}
	if hasConstantDefault(t.column, table.Engine) {
		t.variation = isConstant
	}
	if known.column.Name == t.column.Name && known.column.Type.Name == t.column.Type.Name && known.column.Default == t.column.Default {
		t.variation = known.variation
		t.fixedDefault = known.fixedDefault
	}
	if t.variation == varies {
		return t
	}
	var found timing
	err := db.Read(lanes.Repeatable(ctx), func(s feed.Snapshot) (err error) {
		found, err = readTiming(ctx, s, table, i)
		return err
	})
	if err != nil {
		return t
	}
	return found
}

func readTiming(ctx context.Context, s feed.Snapshot, table *row.Table, column int) (timing, error) {
	projected, _ := rowscan.Project(table, []int{column})
	sample, err := rowscan.AtBothEnds(ctx, s, table, column, sampledRows)
	t := timing{column: table.Columns[column], variation: variationOf(projected, sample)}
	if err != nil || !hasConstantDefault(t.column, table.Engine) {
		return t, err
	}
	evaluated, err := s.Select(ctx, feed.Select{Table: projected, SQL: "SELECT " + t.column.Default})
	if len(evaluated) > 0 {
		t.fixedDefault = creationOf(projected, evaluated[0])
	}
	if t.fixedDefault == (creation{}) {
		t.variation = isConstant
	}
	return t, err
}

// variationOf judges rows that have only the column with the time of creation.
func variationOf(table *row.Table, sample []row.Row) variation {
	if len(sample) == 0 {
		return mayVary
	}
	column, first := table.Columns[0], digestsOf(table, sample[0])
	differs := func(r row.Row) bool { return first.differIn([]string{column.Name}, digestsOf(table, r)) }
	// Zero values are in the year 1 or, in some time zone, at the beginning of 1970.
	isRealTime := time.UnixMilli(creationOf(table, sample[0]).Millis).Year() > 1970
	switch {
	case slices.ContainsFunc(sample, differs), isRealTime && column.Default != "":
		return varies
	case isRealTime && len(sample) == 1:
		return mayVary
	}
	return isConstant
}

// hasConstantDefault recognizes a literal, also with a sign, parentheses or casts.
func hasConstantDefault(c row.Column, engine row.Engine) bool {
	tokens, err := sqltext.Lex(c.Default, sqltext.DialectOf(engine))
	isTypeName := false
	for _, token := range tokens {
		switch {
		case token.Is("::"), token.Is(":"):
			isTypeName = true
		case token.Kind == sqltext.Symbol && !token.Is("(") && !token.Is(")"):
			isTypeName = false
		case token.Kind == sqltext.Word && !isTypeName:
			return false
		}
	}
	return err == nil && len(tokens) > 0
}
