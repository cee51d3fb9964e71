package access

import "time"

// RowGuard lets a row of the database decide who may use a channel or an object. An actor may
// subscribe while an entity shows it the row whose key is in the name. Access follows the database
// in both directions. The ordinary [Guard] is asked first, and both must allow. Backends bypass
// both. The public tidewire.RowGuard documents its fields.
type RowGuard struct {
	Entity      string
	Key         map[string]string
	Write       string
	NoBarrier   bool
	Every       time.Duration
	NeverReused bool
	Accept      []string
}
