package live

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/query"
)

// chargeEntries adds the time of a batch to the costs of its entries. Each pays for the statement
// of its own rows, and for an equal part of all others.
func (b *readBatch) chargeEntries(took time.Duration) {
	common := took
	for _, q := range b.questions {
		common -= q.readings[0].cost
	}
	for _, rd := range b.readings() {
		rd.en.mu.Lock()
		rd.en.charged++
		rd.en.readTime += rd.cost + b.share(max(0, common))
		rd.en.mu.Unlock()
	}
}

// Cost is the work of the database for one result.
type Cost struct {
	Reads uint64
	Time  time.Duration
	// Shared is the result whose rows it shows, if any. That one has a cost of its own.
	Shared *Entry
}

// Cost returns what the reads of the result have taken so far.
func (en *Entry) Cost() Cost {
	shared := en.sharedEntry()
	en.mu.Lock()
	defer en.mu.Unlock()
	return Cost{Reads: uint64(en.charged), Time: en.readTime, Shared: shared}
}

// SQL returns the statement for the rows of the result, with literals in place of parameters.
func (en *Entry) SQL() string {
	en.mu.Lock()
	bound := en.bound
	en.mu.Unlock()
	statement, engine := bound.SQL(query.Read{}), bound.Query.Table.Engine
	mark := sqldialect.Of(engine).ParamMark
	var out strings.Builder
	copied := 0
	tokens := sqltext.Significant(statement.SQL, sqltext.DialectOf(engine))
	for i, t := range tokens {
		if t.Raw == mark && i+1 < len(tokens) { // The lexer knows only $ as the start of a parameter.
			t.Raw += tokens[i+1].Raw
		}
		digits, isParam := strings.CutPrefix(t.Raw, mark)
		if n, _ := strconv.Atoi(digits); isParam && n >= 1 && n <= len(statement.Args) {
			out.WriteString(statement.SQL[copied:t.Pos] + literalOf(statement.Args[n-1]))
			copied = t.End()
		}
	}
	return out.String() + statement.SQL[copied:]
}

// literalOf returns an argument of a statement as SQL.
func literalOf(arg any) string {
	switch v := arg.(type) {
	case nil:
		return "NULL"
	case string:
		return sqltext.Literal(v)
	case time.Time:
		return sqltext.Literal(v.Format("2006-01-02 15:04:05.999999"))
	case []byte:
		return "x'" + hex.EncodeToString(v) + "'"
	}
	return fmt.Sprint("(", arg, ")") // A minus before a negative number would begin a comment.
}
