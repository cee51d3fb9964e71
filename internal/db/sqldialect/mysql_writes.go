package sqldialect

import (
	"context"
	"fmt"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// MySQLClock is the time at which a statement began, in Unix microseconds.
const MySQLClock = "timestampdiff(MICROSECOND, '1970-01-01', utc_timestamp(6))"

// MySQLFingerprint is the query that the adapter answers from memory, with a text that changes when
// the binary log shows a migration. Asking information_schema would cost more than the write.
const MySQLFingerprint = "SELECT 'fingerprint'"

var mysqlWrites = WriteForms{
	NoReturning:        true,
	LastKey:            "LAST_INSERT_ID()",
	NoSelfReference:    true,
	NoTransactionLocks: true,
	ReferencesLock:     true,
	NoPartialIndexes:   true,
	KeyText:            "varchar(191)",
	LargeBinaries:      []string{"longblob", "mediumblob"},
	DefaultRow:         " () VALUES ()",
	AsDecimal:          "CAST(%s AS DECIMAL(65, 30))",
	WriteClock:         "SELECT " + MySQLClock,
}

func (mysqlCatalog) Fingerprint(t *row.Table, _ FingerprintParts) feed.Select {
	return TextQuery(row.MySQL, t.Name, MySQLFingerprint)
}

func (mysqlCatalog) ReplacesRows(string) bool { return false }

const mysqlTriggers = `SELECT CAST(json_object('Name', trigger_name, 'Event', event_manipulation, 'Timing', action_timing) AS CHAR)
	FROM information_schema.triggers WHERE event_object_schema = database() AND event_object_table = $1 ORDER BY trigger_name`

// Triggers finds none unless the user has the privilege TRIGGER. No rule depends on them, because
// the stored row is compared with the proposed one.
func (mysqlCatalog) Triggers(ctx context.Context, s Selector, table row.Name) ([]Trigger, error) {
	found, err := selectJSON[struct{ Name, Event, Timing string }](ctx, s, TextQuery(row.MySQL, table, mysqlTriggers, table.Table))
	var triggers []Trigger
	for _, t := range found {
		before, onInsert := t.Timing == "BEFORE", t.Event == "INSERT"
		triggers = append(triggers, Trigger{
			Name: t.Name, OnInsert: onInsert, OnUpdate: t.Event == "UPDATE",
			ReplacesRow: before && t.Event != "DELETE", FillsInserts: before && onInsert,
		})
	}
	return triggers, err
}

// mysqlColumn is a row of information_schema.columns.
type mysqlColumn struct {
	Name, Type, Declared       string
	Charset, Collation         string
	Precision, Scale, Fraction int
	Default                    *string
	Extra, Generation          string
	Version                    string // of the server
}

const mysqlColumns = `SELECT CAST(json_object('Name', column_name, 'Type', CAST(data_type AS CHAR), 'Charset', character_set_name,
		'Declared', CAST(column_type AS CHAR),
		'Collation', collation_name, 'Precision', numeric_precision, 'Scale', numeric_scale, 'Fraction', datetime_precision,
		'Default', CAST(column_default AS CHAR), 'Extra', extra, 'Generation', CAST(generation_expression AS CHAR),
		'Version', version()) AS CHAR)
	FROM information_schema.columns WHERE table_schema = database() AND table_name = $1`

func (mysqlCatalog) Defaults(ctx context.Context, s Selector, t *row.Table) ([]Default, error) {
	found, err := selectJSON[mysqlColumn](ctx, s, TextQuery(row.MySQL, t.Name, mysqlColumns, t.Identity().Table))
	defaults := make([]Default, len(t.Columns))
	for _, c := range found {
		if i := t.Column(c.Name); i >= 0 {
			defaults[i] = c.origin(t.Columns[i].Type)
		}
	}
	return defaults, err
}

func (c mysqlColumn) origin(t row.Type) Default {
	d := Default{Convert: c.conversion(), Declared: c.Declared}
	if c.Collation != "" {
		d.Declared += " COLLATE " + c.Collation
	}
	isMariaDB := strings.Contains(c.Version, "MariaDB")
	switch {
	case strings.Contains(c.Extra, "auto_increment"):
		d.Counter = true
		d.Varies = true
	case c.Generation != "":
		d.Generated = true
		d.ReadsGenerated = true
		d.SQL = mysqlExpression(c.Generation, isMariaDB)
	case c.Default == nil:
	case isMariaDB || strings.Contains(c.Extra, "DEFAULT_GENERATED"):
		d.SQL = mysqlExpression(*c.Default, isMariaDB)
		d.Varies = !ConstantDefault.MatchString(d.SQL)
	case c.Type == "bit" || t.Kind == row.Bytes && strings.HasPrefix(*c.Default, "0x"):
		d.SQL = *c.Default
	default: // MySQL shows other constants without their quotes.
		d.SQL = sqltext.Literal(*c.Default)
	}
	if t.Kind == row.Enum && d.SQL != "" { // Like the value of a parameter, it becomes a position.
		d.SQL = "field(" + d.SQL + ", " + labelList(t) + ")"
	}
	return d
}

// mysqlExpression returns an expression of the catalog as SQL for the adapter's sessions. It is
// empty if evaluating it would advance a sequence, or if a string in it has an escape, which those
// sessions do not read.
func mysqlExpression(shown string, isMariaDB bool) string {
	if !isMariaDB { // MySQL escapes the whole expression once more.
		shown = strings.NewReplacer(`\'`, `'`, `\\`, `\`).Replace(shown)
	}
	tokens := sqltext.Significant(shown, sqltext.DialectOf(row.MySQL))
	if strings.Contains(shown, `\`) || tokens.Mentions("nextval") {
		return ""
	}
	return shown
}

// conversion returns [Default.Convert].
func (c mysqlColumn) conversion() string {
	cast := func(typ string) string { return "CAST(%s AS " + typ + ")" }
	switch c.Type {
	case "tinyint", "smallint", "mediumint", "int", "bigint", "year", "enum":
		return cast("SIGNED")
	case "decimal":
		return cast(fmt.Sprintf("DECIMAL(%d, %d)", c.Precision, c.Scale))
	case "datetime", "timestamp":
		return cast(fmt.Sprintf("DATETIME(%d)", c.Fraction))
	case "time":
		return cast(fmt.Sprintf("TIME(%d)", c.Fraction))
	case "float", "double", "date", "uuid":
		return cast(c.Type)
	}
	if c.Collation == "" {
		return "%s"
	}
	// Without the column's collation, a comparison with another column would be an error.
	return "CONVERT(%s USING " + c.Charset + ") COLLATE " + c.Collation
}

// LabelAt returns the label of an enum for an expression that gives its position, as one does under
// [Traits.NumberedEnums].
func LabelAt(t row.Type, position string) string {
	return "elt(" + position + ", " + labelList(t) + ")"
}

func labelList(t row.Type) string {
	literals := make([]string, len(t.Labels))
	for i, label := range t.Labels {
		literals[i] = sqltext.Literal(label)
	}
	return strings.Join(literals, ", ")
}
