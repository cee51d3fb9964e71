package sqlite

import "github.com/tidewire/tidewire/internal/db/row"

// A Row has the values of one row of [Tx.Query], in the order of its columns.
type Row = row.Row

// A Value is one cell of a [Row]. Its methods IsNull, Int, Float and Text read it by its type in
// SQLite. Text also returns the bytes of a blob.
type Value = row.Value
