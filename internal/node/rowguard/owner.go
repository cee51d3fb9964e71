package rowguard

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/db/rowcheck"
	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// digests has a hash of each known column of a row, by name.
type digests map[string]string

func digestsOf(table *row.Table, r row.Row) digests {
	all := digests{}
	for i, value := range r {
		if value.Kind() != row.Absent {
			sum := sha256.Sum256(row.AppendJSON(nil, table.Columns[i].Type, value))
			all[table.Columns[i].Name] = base64.RawStdEncoding.EncodeToString(sum[:9])
		}
	}
	return all
}

// agreeOn reports whether both rows are known to have the same values in some columns.
func (d digests) agreeOn(columns []string, other digests) bool {
	return !slices.ContainsFunc(columns, func(column string) bool { return d[column] == "" || d[column] != other[column] })
}

// rowEvent is the net effect of one transaction on a row.
type rowEvent struct {
	op       feed.Op
	columns  digests // after an insert or an update, or before a deletion
	position feed.Position
	// deletedBy is when the node has learned of a deletion. For an insert, it is the last time at
	// which the node may have missed one.
	deletedBy time.Time
	// withRelated means that the transaction also deleted from a table that the rule reads.
	withRelated bool
}

// owner is the stored record of the row to which the retained data of a key belongs. It has these
// states:
//
//	awaited (no Columns) → present → deleted (with DeletedAt) → present
type owner struct {
	Columns   digests   `json:"columns,omitempty"`
	DeletedAt time.Time `json:"deletedAt,omitzero"`
	// WithRelated is that of the deletion. The key of a parent may then have been reused as well.
	WithRelated bool `json:"withRelated,omitempty"`
	// ForeignUntil is when the last row with another audience was deleted. Data that began before
	// then is withheld.
	ForeignUntil time.Time `json:"foreignUntil,omitzero"`
	// Leftovers has the patterns whose undated data has outlived a deleted row.
	Leftovers []string `json:"leftovers,omitempty"`
	// Position is behind the transactions that the record reflects. Every node gets them all, and
	// only the first applies one. It has bytes, because a position need not be text.
	Position []byte `json:"position,omitempty"`
}

func (o *owner) isDeleted() bool { return !o.DeletedAt.IsZero() }

func (o *owner) apply(e rowEvent, audience rowcheck.Audience) {
	if e.op == feed.Insert && o.Columns != nil && !o.isDeleted() {
		o.DeletedAt = e.deletedBy
		o.WithRelated = len(audience.Related) > 0
	}
	o.observe(e.columns, audience)
	if e.op == feed.Delete {
		o.DeletedAt = e.deletedBy
		o.WithRelated = e.withRelated
	}
}

// observe notes that the key has a row with some values.
func (o *owner) observe(columns digests, audience rowcheck.Audience) {
	if o.isDeleted() && !o.isRestoredBy(columns, audience) {
		o.ForeignUntil = o.DeletedAt
	}
	if o.isDeleted() || o.Columns == nil {
		o.Columns = digests{}
	}
	maps.Copy(o.Columns, columns)
	o.DeletedAt = time.Time{}
	o.WithRelated = false
	if o.ForeignUntil.IsZero() {
		o.Leftovers = nil
	}
}

// isRestoredBy reports whether a new row has the audience of the deleted one. Where the columns of
// the rule do not settle that, only an exact copy counts.
func (o *owner) isRestoredBy(columns digests, audience rowcheck.Audience) bool {
	if audience.Partial || o.WithRelated {
		return o.Columns.agreeOn(slices.Collect(maps.Keys(columns)), columns)
	}
	return o.Columns.agreeOn(audience.Columns, columns)
}

// mayBeReplacedBy judges a row that the feed has not delivered.
func (o *owner) mayBeReplacedBy(columns digests, audience rowcheck.Audience) bool {
	return o.Columns != nil && !o.Columns.agreeOn(audience.Columns, columns)
}

func (o *owner) encode() []byte {
	text, _ := json.Marshal(o) // All of its fields have an encoding.
	return text
}
