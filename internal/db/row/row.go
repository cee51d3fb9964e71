package row

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

var (
	// ErrSyntax means that a text is not a value of its type.
	ErrSyntax = errors.New("row: not a value of the type")
	// ErrNotComparable means that only the database can compare the values of a column.
	ErrNotComparable = errors.New("row: not comparable here")
)

// Engine is a database system.
type Engine uint8

// The engines. The zero value is PostgreSQL.
const (
	PostgreSQL Engine = iota
	SQLite
	// MySQL is also MariaDB. Its texts have the collation [Locale], whatever the column declares:
	// keys are told apart by their bytes, and [Type.Folding] says what else a condition may match.
	MySQL
)

func (e Engine) String() string {
	switch e {
	case SQLite:
		return "sqlite"
	case MySQL:
		return "mysql"
	}
	return "postgresql"
}

// Kind is the kind of a value, or of the values of a column.
type Kind uint8

// The kinds. A value is never Dynamic; a column is never Null or Absent.
const (
	Null        Kind = iota
	Bool             // PostgreSQL; in SQLite a column declared BOOL, whose values are Int
	Int              // up to 64 bits, signed
	Float            // 64 bits; a float4 is widened, which is exact
	Numeric          // exact decimal, as PostgreSQL writes it, NaN and infinities included
	Text             // also varchar, char(n), name
	UUID             //
	Timestamp        // without zone
	TimestampTZ      // an instant
	Date             //
	Bytes            //
	JSON             // json and jsonb: shown, never compared
	Enum             //
	Array            // in PostgreSQL's text form: shown, never compared
	Opaque           // any other type, in the database's text form: shown, never compared
	Dynamic          // a column of SQLite that may hold anything
	Absent           // the feed did not send this cell, for example an unchanged large value; see [Row.Complete]
)

var kindNames = [...]string{
	"null", "bool", "int", "float", "numeric", "text", "uuid", "timestamp", "timestamptz", "date", "bytes", "json", "enum", "array", "opaque", "dynamic", "absent",
}

func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return fmt.Sprintf("Kind(%d)", k)
}

// Collation is how a database compares a text column.
type Collation uint8

// The collations. The zero value is C.
const (
	C      Collation = iota // bytes; case is ASCII: PostgreSQL's C and POSIX, SQLite's BINARY
	CUTF8                   // bytes; case is Unicode's: PostgreSQL's C.UTF-8
	NoCase                  // SQLite's NOCASE
	RTrim                   // trailing spaces do not count: SQLite's RTRIM, PostgreSQL's char(n) under C
	// Locale is any other deterministic collation of PostgreSQL, and every collation of MySQL.
	// Texts are equal if their bytes are; only the database knows their order.
	Locale
	Custom // only the database knows equality and order
)

var collationNames = [...]string{"c", "c.utf8", "nocase", "rtrim", "locale", "custom"}

func (c Collation) String() string {
	if int(c) < len(collationNames) {
		return collationNames[c]
	}
	return fmt.Sprintf("Collation(%d)", c)
}

// Ordered reports whether this package orders text as the database does.
func (c Collation) Ordered() bool { return c <= RTrim }

// Affinity is the storage class that SQLite prefers for a column.
type Affinity uint8

// The affinities. AffinityNone is what SQLite calls BLOB; all columns of PostgreSQL have it.
const (
	AffinityNone Affinity = iota
	AffinityText
	AffinityNumeric
	AffinityInteger
	AffinityReal
)

// Number reports whether the column converts text that looks like a number.
func (a Affinity) Number() bool { return a >= AffinityNumeric }

// Type is the type of a column.
type Type struct {
	Kind      Kind
	Engine    Engine
	Bits      uint8     // of Int (16, 32, 64) and Float (32, 64); 0 means 64
	Collation Collation // of Text, and of every column of SQLite
	Affinity  Affinity  // SQLite
	// Folding and CollationName describe the collation that a text column of MySQL declares.
	Folding       Folding
	CollationName string
	// Name is the type in SQL, for casts of parameters: quoted where necessary, and without
	// modifiers, such as "public"."mood". It may be empty for built-in kinds.
	Name   string
	Labels []string // of Enum, in the database's order
	Elem   *Type    // of Array
	// Zone is the zone of the stored times of a [Type.Zoneless] type. Nil means that they, and the
	// database's own clock, are in UTC.
	Zone *time.Location
	// ZeroIsNull means that IS NULL finds the zero date in a NOT NULL column, as in MySQL.
	ZeroIsNull bool
}

// Column is a column of a table.
type Column struct {
	Name    string
	Type    Type
	NotNull bool
	// Default is what a new row has here if no value is given, in SQL. It is empty if that is NULL.
	Default string
	// Computed means that the database takes no value.
	Computed bool
	// Unreadable means that the database role may not select it. Reads give NULL, and queries
	// cannot use it.
	Unreadable bool
	// Secret means that it looks like a password, a token or a key, and is in no primary or foreign
	// key. Clients get it only if a declaration lists it.
	Secret bool
	// UnknownZone is set for a timestamp without a time zone, if no option says whether it holds
	// UTC. It is the zone of the database, which is not UTC.
	UnknownZone string
	// TimeStep is the smallest step of a time column that is coarser than milliseconds, such as a
	// second for timestamp(0). It is zero for any other column.
	TimeStep time.Duration
}

// Name names a table. SQLite's schema is main. On MySQL, public stands for the URL's database.
type Name struct{ Schema, Table string }

// ParseName reads the name of a table as declarations have it: with its schema, or without the
// usual one.
func ParseName(e Engine, text string) Name {
	if schema, table, ok := strings.Cut(text, "."); ok {
		return Name{schema, table}
	}
	if e == SQLite {
		return Name{"main", text}
	}
	return Name{"public", text}
}

func (n Name) String() string { return n.Schema + "." + n.Table }

// TimeStepOf returns the [Column.TimeStep] of a type with so many digits after the second.
func TimeStepOf(digits int) time.Duration {
	return map[int]time.Duration{0: time.Second, 1: time.Second / 10, 2: time.Second / 100}[digits]
}

// Table describes a table: its columns in the order of the cells of a row, and its primary key.
type Table struct {
	Name
	Root    Name // the partitioned table that this one is a partition of, or zero
	Engine  Engine
	Columns []Column
	// Key has the positions of the primary key's columns, in the order of the key. It is never
	// empty for a table of a live query.
	Key []int
	// Keyless means that the table has no key, so that Key has all its columns. Equal rows may
	// exist, and only a subquery can read it. A feed delivers no change of a row that has an equal,
	// but invalidates the table.
	Keyless bool
	// ExactKey has the columns of Key that are compared by their bytes. It is usually empty.
	ExactKey ExactKey
}

// Identity returns the name that queries use: for a partition, that of its root.
func (t *Table) Identity() Name {
	if t.Root != (Name{}) {
		return t.Root
	}
	return t.Name
}

// Column returns the position of a column, or -1.
func (t *Table) Column(name string) int {
	return slices.IndexFunc(t.Columns, func(c Column) bool { return c.Name == name })
}

// KeyOf returns the primary key of a row as one value, which can be a map key: equal keys are
// identical (==). A key of one column is its canonical value, and allocates nothing for most types.
func (t *Table) KeyOf(r Row) Value {
	if len(t.Key) == 1 {
		c := t.Key[0]
		return Canonical(r[c], t.keyCollation(c))
	}
	b := make([]byte, 0, 64) // A usual key is built on the stack.
	for _, c := range t.Key {
		v := Canonical(r[c], t.keyCollation(c))
		b = append(b, byte(v.kind))
		b = binary.BigEndian.AppendUint64(b, v.n)
		b = binary.AppendUvarint(b, uint64(len(v.s)))
		b = append(b, v.s...)
	}
	return Value{kind: Opaque, s: string(b)}
}

// keyCollation returns the collation under which a column of the primary key identifies a row.
func (t *Table) keyCollation(column int) Collation {
	collation := t.Columns[column].Type.Collation
	if collation != C && t.ExactKey.Has(column) {
		return C
	}
	return collation
}

// Row is the cells of a row, in the order of the table's columns. Rows are shared and must not be
// changed.
type Row []Value

// Complete reports whether every cell of the mask is known. Only then can a predicate over these
// columns be decided.
func (r Row) Complete(m Mask) bool {
	for i, v := range r {
		if v.kind == Absent && m.Has(i) {
			return false
		}
	}
	return true
}

// Mask is a set of columns by position. The zero value is empty.
type Mask []uint64

// Has reports whether column i is in the set.
func (m Mask) Has(i int) bool { return i>>6 < len(m) && m[i>>6]>>(i&63)&1 != 0 }

// With returns the set with column i.
func (m Mask) With(i int) Mask {
	out := make(Mask, max(len(m), i>>6+1))
	copy(out, m)
	out[i>>6] |= 1 << (i & 63)
	return out
}

// Differs reports whether two rows differ in a column of the set.
func (m Mask) Differs(a, b Row) bool {
	for i := range a {
		if m.Has(i) && a[i] != b[i] {
			return true
		}
	}
	return false
}

// Value is one immutable cell. The zero value is NULL. Values are compared with == for identity,
// and may be map keys.
type Value struct {
	s    string // Numeric, Text, UUID (16 bytes), Bytes, JSON, Enum (the label), Array, Opaque
	n    uint64 // Bool, Int, Float (bits), Timestamp and TimestampTZ (microseconds), Date (days), Enum (position)
	kind Kind
}

// Ends of time, as PostgreSQL has them.
const (
	Infinity    = math.MaxInt64
	NegInfinity = math.MinInt64
)

// BoolValue makes a Bool.
func BoolValue(b bool) Value {
	v := Value{kind: Bool}
	if b {
		v.n = 1
	}
	return v
}

// NumericBoolValue makes a Bool that keeps its number, as MySQL's TINYINT(1) does. It is true
// unless the number is zero, but only 1 equals TRUE.
func NumericBoolValue(n int64) Value { return Value{kind: Bool, n: uint64(n)} }

// IntValue makes an Int.
func IntValue(i int64) Value { return Value{kind: Int, n: uint64(i)} }

// FloatValue makes a Float. Every NaN is the same value.
func FloatValue(f float64) Value {
	if math.IsNaN(f) {
		f = math.NaN()
	}
	return Value{kind: Float, n: math.Float64bits(f)}
}

// TextValue makes a Text.
func TextValue(s string) Value { return Value{kind: Text, s: s} }

// BytesValue makes Bytes from a copy of b.
func BytesValue(b []byte) Value { return Value{kind: Bytes, s: string(b)} }

// UUIDValue makes a UUID.
func UUIDValue(u [16]byte) Value { return Value{kind: UUID, s: string(u[:])} }

// JSONValue makes a JSON from its text.
func JSONValue(s string) Value { return Value{kind: JSON, s: s} }

// OpaqueValue makes an Opaque from the database's text.
func OpaqueValue(s string) Value { return Value{kind: Opaque, s: s} }

// ArrayValue makes an Array from PostgreSQL's text.
func ArrayValue(s string) Value { return Value{kind: Array, s: s} }

// TimestampValue makes a Timestamp from microseconds since 2000-01-01 00:00, or from an end of
// time.
func TimestampValue(micros int64) Value { return Value{kind: Timestamp, n: uint64(micros)} }

// TimestampTZValue makes a TimestampTZ from microseconds since 2000-01-01 00:00 UTC, or from an end
// of time.
func TimestampTZValue(micros int64) Value { return Value{kind: TimestampTZ, n: uint64(micros)} }

// TimeValue makes a TimestampTZ from a time, to the microsecond.
func TimeValue(t time.Time) Value { return TimestampTZValue(t.UnixMicro() - epoch*1e6) }

// DateValue makes a Date from days since 2000-01-01, or from an end of time.
func DateValue(days int64) Value { return Value{kind: Date, n: uint64(days)} }

// AbsentValue marks a cell that the feed did not send.
func AbsentValue() Value { return Value{kind: Absent} }

// EnumValue makes an Enum; ok is false for a label that the type does not have.
func EnumValue(t Type, label string) (v Value, ok bool) {
	i := slices.Index(t.Labels, label)
	if i >= 0 {
		label = t.Labels[i] // The argument may be a part of a large message.
	}
	return Value{kind: Enum, s: label, n: uint64(i)}, i >= 0
}

// epoch is 2000-01-01 in seconds of Unix time.
const epoch = 946684800

// Kind returns the kind of the value.
func (v Value) Kind() Kind { return v.kind }

// IsNull reports whether the value is NULL.
func (v Value) IsNull() bool { return v.kind == Null }

// Bool returns the value of a Bool.
func (v Value) Bool() bool { return v.n != 0 }

// Int returns the value of an Int, the microseconds of a timestamp, the days of a date or the
// position of an enum's label.
func (v Value) Int() int64 { return int64(v.n) }

// Float returns the value of a Float.
func (v Value) Float() float64 { return math.Float64frombits(v.n) }

// Text returns the text of a Text, Numeric, JSON, Enum, Array or Opaque, and the raw bytes of Bytes
// and UUID.
func (v Value) Text() string { return v.s }

// Time returns a timestamp as an instant, and a timestamp without zone as if it were UTC. It is
// undefined at the ends of time.
func (v Value) Time() time.Time {
	micros := int64(v.n)
	sec := floorDiv(micros, 1e6)
	return time.Unix(sec+epoch, (micros-sec*1e6)*1e3).UTC()
}

// String returns the value as PostgreSQL writes it, bytes as \x and NULL as NULL: for messages and
// tests.
func (v Value) String() string {
	if v.kind == Null || v.kind == Absent {
		return strings.ToUpper(v.kind.String())
	}
	return string(AppendText(nil, v))
}

func floorDiv(a, b int64) int64 {
	q := a / b
	if a%b != 0 && (a < 0) != (b < 0) {
		q--
	}
	return q
}

// IsTime reports whether the value is a timestamp or a date.
func (v Value) IsTime() bool {
	return v.kind == Timestamp || v.kind == TimestampTZ || v.kind == Date
}
