// Package row represents rows of a table as the database does: types, values, comparison, order,
// keys, JSON and checksums.
//
// # Types
//
// A [Type] says which values a column can hold and how its database compares them. [PostgresType]
// returns a built-in type of PostgreSQL by its OID, and [SQLiteType] reads a declaration of SQLite.
// In PostgreSQL every value of a column that is not NULL has the kind of the column. In SQLite each
// value has a storage class of its own, whatever the declaration says, so its kind is Int, Float,
// Text or Bytes. The kind of the column only says how clients see the value. A column whose
// declaration promises nothing has the kind [Dynamic].
//
// # Equality
//
// Two values are identical (==) if they have the same kind and the same text, so 1.0 and 1.00 are
// different. They are equal for the database if [Compare] returns 0. Their [Canonical] values are
// then identical, and serve as keys of indexes and maps.
//
// # Order
//
// [Compare] is exact:
//
//   - integers, floats and decimals are compared without rounding
//   - NaN equals itself and is greater than every number
//   - infinite timestamps and dates come first or last
//   - enums are ordered by the position of the label, and false comes before true
//   - in SQLite, numbers come before texts, and texts before blobs
//
// Text is compared by its [Collation]. This package knows the order of C and CUTF8 (bytes), NoCase
// and RTrim. For Locale and Custom, Compare orders by bytes: this is enough for an index, but is
// not the order of the database. [NewOrder] refuses such columns, and those of json, arrays and
// opaque types, with [ErrNotComparable].
//
// # JSON for clients
//
// [AppendJSON] writes a value as clients see it:
//
//   - int and float: a number. An int outside ±(2^53-1) and a float that is not finite are strings, because a JavaScript number would change them.
//   - decimal: always a string, for the same reason
//   - text, enum and opaque: a string
//   - UUID: a string in lower case; bytes: base64
//   - timestamp: 2026-11-30T12:00:00.25 without zone, 2026-11-30T12:00:00.25Z with zone (always UTC)
//   - date: 2026-11-30. Years before Christ end in " BC"; the ends of time are "infinity" and "-infinity".
//   - json: the value itself; arrays: an array
//
// In SQLite, 0 and 1 in a column declared BOOL are false and true, and valid JSON in a column
// declared JSON is written as it is. A value of a kind that its column does not promise is marked:
// a blob outside a Bytes column is {"$bytes": base64}, a text in an Int, Float or Bytes column is
// {"$text": string}, and an int that needs a string outside an Int column is {"$int": digits}.
//
// # Checksums
//
// [Checksum] of a row is computed over its canonical JSON (RFC 8785: keys sorted by UTF-16 code
// units, numbers as JavaScript writes them), so a client can compute it from the parsed row. It is
// FNV-1a of 64 bits over the UTF-8 bytes with the finalizer of MurmurHash3. The checksum of a set
// of rows is the sum modulo 2^64: it does not depend on order, and adding or removing a row takes
// constant time.
//
// # Sharing and text
//
// Values, rows, types and tables are immutable after they are made, and may be shared. Text is
// taken for UTF-8, in SQLite too. Text columns of an SQLite database in UTF-16 have the collation
// Custom, because BINARY compares other bytes there.
package row
