package documents

import (
	"github.com/tidewire/tidewire/internal/db/feed"
	"github.com/tidewire/tidewire/internal/db/row"
)

// SelectKeys serves the tests that need a database, whose helpers import this package.
func SelectKeys(t Tables, after row.Row) feed.Select { return (&layout{Tables: t}).selectKeys(after) }
