package keyreuse

import (
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/timeformat"
)

func digest(text []byte) string {
	sum := sha256.Sum256(text)
	return base64.RawStdEncoding.EncodeToString(sum[:9])
}

// digests has a hash of each known column of a row, by name.
type digests map[string]string

func digestOf(c row.Column, value row.Value) string {
	return digest(row.AppendJSON(nil, c.Type, value))
}

func digestsOf(table *row.Table, r row.Row) digests {
	all := digests{}
	for i, value := range r {
		if value.Kind() != row.Absent {
			all[table.Columns[i].Name] = digestOf(table.Columns[i], value)
		}
	}
	return all
}

// agreeOn reports whether both rows are known to have the same values in some columns.
func (d digests) agreeOn(columns []string, other digests) bool {
	return !slices.ContainsFunc(columns, func(column string) bool { return d[column] == "" || d[column] != other[column] })
}

// differIn reports whether both rows are known to have different values in one of some columns.
func (d digests) differIn(columns []string, other digests) bool {
	return slices.ContainsFunc(columns, func(column string) bool {
		return d[column] != "" && other[column] != "" && d[column] != other[column]
	})
}

// creationColumns are the names that frameworks give to the time of a row's insert.
var creationColumns = []string{"created_at", "createdAt", "inserted_at", "created", "created_on", "date_created"}

func isCreationColumn(column string) bool {
	return slices.ContainsFunc(creationColumns, func(name string) bool { return strings.EqualFold(name, column) })
}

// MayMissReuse reports whether a key of a table could be reused unnoticed during an outage. A
// generated key rules that out, and a time of creation or SQLite's change log shows it.
func MayMissReuse(table *row.Table) bool {
	isGenerated := func(i int) bool {
		c := table.Columns[i]
		return c.Computed || c.Type.Name == "uuid" || c.Default != "" && !hasConstantDefault(c, table.Engine)
	}
	isDated := func(c row.Column) bool {
		return isCreationColumn(c.Name) && !c.Unreadable && !hasConstantDefault(c, table.Engine)
	}
	return table.Engine != row.SQLite && !slices.ContainsFunc(table.Key, isGenerated) && !slices.ContainsFunc(table.Columns, isDated)
}

// creation is the time at which a row says that it was inserted. It is zero if the row has none.
type creation struct {
	// Column has the name and the type, since a migration of either may change the value.
	Column string `json:"column"`
	Millis int64  `json:"millis"`
	// Micros is the exact time, if the column has one of PostgreSQL's types for that.
	Micros int64 `json:"micros,omitempty"`
}

func creationOf(table *row.Table, r row.Row) creation {
	for i, column := range table.Columns {
		if !isCreationColumn(column.Name) {
			continue
		}
		source := column.Name + " " + column.Type.Name
		if kind := r[i].Kind(); kind == row.Timestamp || kind == row.TimestampTZ {
			at := r[i].Time()
			return creation{Column: source, Millis: at.UnixMilli(), Micros: at.UnixMicro()}
		}
		if reader := timeformat.ReaderOf(column); reader != nil {
			if millis, ok := reader.Instant(r[i]); ok {
				return creation{Column: source, Millis: int64(millis)}
			}
		}
	}
	return creation{}
}

// clockSlack allows for columns that store whole seconds, and for clocks that differ a little.
const clockSlack = 2 * time.Second

// zoneSlack allows for any time zone if the column has none.
func (c creation) zoneSlack() time.Duration {
	const largestOffset = 14 * time.Hour
	if strings.HasSuffix(c.Column, "timestamptz") || strings.HasSuffix(c.Column, " with time zone") {
		return 0
	}
	return largestOffset
}

// midnightStep divides the offset of every time zone. A multiple of it may be a mere date, which
// two rows can share.
const midnightStep = 15 * time.Minute

// mayRecurAt reports whether a new row could get the same time by chance. That holds for a whole
// minute, which may be a date or a zero value, and for a whole second that has not passed, or is
// the present one in some time zone.
func (c creation) mayRecurAt(now time.Time) bool {
	if c.Millis%1000 != 0 || c.Micros%1000 != 0 {
		return false
	}
	const slack = 2 * clockSlack
	age := now.Sub(time.UnixMilli(c.Millis))
	isPresentElsewhere := age < c.zoneSlack()+slack && (age-age.Round(midnightStep)).Abs() < slack
	return age < slack || isPresentElsewhere || c.Millis%time.Minute.Milliseconds() == 0
}

func (c creation) isLaterThan(earlier creation) bool {
	return c.Column == earlier.Column && c.Millis > earlier.Millis
}

// differsFrom ignores what a migration to whole seconds or milliseconds changes.
func (c creation) differsFrom(later creation) bool {
	distance := time.UnixMilli(c.Millis).Sub(time.UnixMilli(later.Millis)).Abs()
	isRounded := distance <= time.Millisecond || distance < time.Second && later.Millis%1000 == 0
	return c.Column == later.Column && !isRounded
}

// period is a time in which the ledger may have missed changes of a row.
type period struct{ from, to time.Time }

// succeeds reports whether c belongs to another row than earlier, inserted within a period. A
// backfill also changes the column, but gives it a time before the period.
func (c creation) succeeds(earlier creation, unwatched period) bool {
	if !c.isLaterThan(earlier) || !unwatched.from.Before(unwatched.to) {
		return false
	}
	at := time.UnixMilli(c.Millis)
	return at.After(unwatched.from.Add(-clockSlack)) && at.Before(unwatched.to.Add(clockSlack))
}

// maxGrants bounds the hashes of [grantsOf] in a record.
const maxGrants = 64

// grantsOf returns a hash of each row that a transaction has inserted into, or deleted from, the
// tables of a rule's subqueries. It returns nil if they are too many, or cannot be identified.
func grantsOf(tx *feed.Tx, op feed.Op, related []row.Name) []string {
	var grants []string
	for _, c := range tx.Changes {
		if c.Op != op || !slices.Contains(related, c.Table.Identity()) {
			continue
		}
		r := c.New
		if op == feed.Delete {
			r = c.Old
		}
		var text []byte
		for _, i := range identifyingColumns(c.Table) {
			if r[i].Kind() == row.Absent {
				return nil
			}
			text = append(row.AppendJSON(text, c.Table.Columns[i].Type, r[i]), ',')
		}
		if len(grants) == maxGrants {
			return nil
		}
		grants = append(grants, digest(text))
	}
	return grants
}

// identifyingColumns returns the columns in which a restored membership equals the deleted one. A
// key of one column and the columns with a default may be generated again.
func identifyingColumns(table *row.Table) (columns []int) {
	if len(table.Key) > 1 {
		return table.Key
	}
	for i, column := range table.Columns {
		if column.Default == "" && !slices.Contains(table.Key, i) {
			columns = append(columns, i)
		}
	}
	return columns
}

// areDisjoint reports whether both lists are known, and have nothing in common.
func areDisjoint(a, b []string) bool {
	return a != nil && b != nil && !slices.ContainsFunc(a, func(grant string) bool { return slices.Contains(b, grant) })
}
