package rowscan

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/live/feed"
	"github.com/tidewire/tidewire/live/row"
)

// Horizon is a short form of a moment in PostgreSQL: the lower 32 bits of an id below which all
// transactions had ended. ok is false for the zero moment.
func (m Moment) Horizon() (horizon uint32, ok bool) {
	xmin, _, _ := strings.Cut(m.At, ":")
	id, err := strconv.ParseUint(xmin, 10, 64)
	return uint32(id), err == nil
}

// Rewind returns the moment of an earlier horizon of the same layout. It is zero if the database
// cannot have had that horizon.
func (m Moment) Rewind(horizon uint32) Moment {
	nextID, err := nextIDOf(m)
	id := nextID - int64(uint32(nextID)-horizon)
	if err != nil || id < 1 || horizon == 0 {
		return Moment{}
	}
	return Moment{Layout: m.Layout, At: fmt.Sprintf("%d:%[1]d:", id)}
}

// SystemID returns the number that PostgreSQL has chosen for a cluster and its standbys. It is
// empty if the role may not read it.
func SystemID(ctx context.Context, s feed.Snapshot) (string, error) {
	const isGranted = "SELECT '' WHERE has_function_privilege('pg_catalog.pg_control_system()', 'EXECUTE')"
	if found, err := texts(ctx, s, row.PostgreSQL, 1, isGranted); len(found) == 0 {
		return "", err
	}
	found, err := texts(ctx, s, row.PostgreSQL, 1, "SELECT system_identifier::text FROM pg_catalog.pg_control_system()")
	if len(found) == 0 {
		return "", err
	}
	return found[0][0].Text(), nil
}
