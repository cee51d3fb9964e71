package row

import "strings"

// postgresTypes are the built-in types by OID. Opaque are those whose text this package does not
// parse.
var postgresTypes = map[uint32]Type{
	16:   {Kind: Bool, Name: "boolean"},
	17:   {Kind: Bytes, Name: "bytea"},
	19:   {Kind: Text, Name: "name"},
	20:   {Kind: Int, Bits: 64, Name: "bigint"},
	21:   {Kind: Int, Bits: 16, Name: "smallint"},
	23:   {Kind: Int, Bits: 32, Name: "integer"},
	25:   {Kind: Text, Name: "text"},
	114:  {Kind: JSON, Name: "json"},
	700:  {Kind: Float, Bits: 32, Name: "real"},
	701:  {Kind: Float, Bits: 64, Name: "double precision"},
	1042: {Kind: Text, Name: "character"},
	1043: {Kind: Text, Name: "character varying"},
	1082: {Kind: Date, Name: "date"},
	1114: {Kind: Timestamp, Name: "timestamp without time zone"},
	1184: {Kind: TimestampTZ, Name: "timestamp with time zone"},
	1700: {Kind: Numeric, Name: "numeric"},
	2950: {Kind: UUID, Name: "uuid"},
	3802: {Kind: JSON, Name: "jsonb"},
}

var postgresArrays = map[uint32]uint32{
	199: 114, 1000: 16, 1001: 17, 1003: 19, 1005: 21, 1007: 23, 1009: 25, 1014: 1042, 1015: 1043, 1016: 20, 1021: 700, 1022: 701,
	1115: 1114, 1182: 1082, 1185: 1184, 1231: 1700, 2951: 2950, 3807: 3802,
}

// PostgresType returns a built-in type by its OID. The collation matters for text only. ok is false
// for any other OID: the caller then builds an enum or a domain from the catalog (a domain is like
// its base type), and takes any other type for Opaque.
func PostgresType(oid uint32, c Collation) (t Type, ok bool) {
	if elem, array := postgresArrays[oid]; array {
		e, _ := PostgresType(elem, c)
		return Type{Kind: Array, Name: e.Name + "[]", Elem: &e}, true
	}
	t, ok = postgresTypes[oid]
	if t.Kind != Text {
		return t, ok
	}
	t.Collation = c
	switch {
	case oid == 1042 && c <= CUTF8:
		t.Collation = RTrim
	case oid == 1042:
		t.Collation = Custom // equality depends on trailing spaces, order on the locale
	}
	return t, ok
}

// SQLiteType returns the type of a column from its declaration, by SQLite's rules of affinity, and
// from the name of its collation (empty means BINARY). The same rules serve strict tables, except
// that ANY has no affinity there.
func SQLiteType(declared, collation string, strict bool) Type {
	d := strings.ToUpper(declared)
	has := func(s string) bool { return strings.Contains(d, s) }
	t := Type{Engine: SQLite, Name: declared, Kind: Dynamic}
	switch {
	case has("INT"):
		t.Affinity, t.Kind = AffinityInteger, Int
	case has("CHAR"), has("CLOB"), has("TEXT"):
		t.Affinity, t.Kind = AffinityText, Text
	case d == "":
	case has("BLOB"):
		t.Kind = Bytes
	case has("REAL"), has("FLOA"), has("DOUB"):
		t.Affinity, t.Kind = AffinityReal, Float
	case strict && d == "ANY":
	default:
		t.Affinity = AffinityNumeric
		switch {
		case has("BOOL"):
			t.Kind = Bool
		case has("JSON"):
			t.Kind = JSON
		}
	}
	switch strings.ToUpper(collation) {
	case "", "BINARY":
	case "NOCASE":
		t.Collation = NoCase
	case "RTRIM":
		t.Collation = RTrim
	default:
		t.Collation = Custom
	}
	return t
}

// Numbers reports whether a column of SQLite with the affinity NUMERIC was declared for numbers.
// Other words, such as STRING and UUID, have the same affinity, and such columns mostly hold texts.
func (t Type) Numbers() bool {
	d := strings.ToUpper(t.Name)
	return t.Kind == Dynamic && t.Affinity == AffinityNumeric && (strings.Contains(d, "NUM") || strings.Contains(d, "DEC"))
}

// Delimiter returns the byte between values of the type in the text of a PostgreSQL array.
func (t Type) Delimiter() byte {
	if t.Name == "box" {
		return ';'
	}
	return ','
}

// AsUTC returns the type for reading a timestamp without time zone, or an array of them, as
// instants in UTC. Other types stay as they are.
func (t Type) AsUTC() Type {
	if t.Kind == Timestamp {
		t.Kind, t.Name = TimestampTZ, zonelessName
	} else if t.Elem != nil {
		t.Elem = new(t.Elem.AsUTC())
	}
	return t
}

const zonelessName = "timestamp without time zone"

// Zoneless reports whether the type holds instants that the database stores without a time zone.
func (t Type) Zoneless() bool { return t.Kind == TimestampTZ && t.Name == zonelessName }
