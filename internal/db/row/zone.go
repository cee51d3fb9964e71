package row

import (
	"errors"
	"fmt"
)

// ErrUnknownZone is wrapped by the error of [Table.RequireZone].
var ErrUnknownZone = errors.New("a timestamp without a time zone")

// RequireZone returns an error if a table has a time that could be read in two ways: see
// [Column.UnknownZone].
func (t *Table) RequireZone() error {
	for _, c := range t.Columns {
		if c.UnknownZone != "" && !c.Unreadable {
			return fmt.Errorf("%s.%s is %w, and the database runs in %s, so its times could be hours off: "+
				"add postgres: {timestamps: utc} if such columns hold UTC, as with Prisma, Drizzle and Rails, "+
				"or postgres: {timestamps: local} if they hold local times (in Go: TimestampsUTC or TimestampsLocal)",
				t.Table, c.Name, ErrUnknownZone, c.UnknownZone)
		}
	}
	return nil
}
