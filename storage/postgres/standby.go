package postgres

import (
	"context"
	"errors"
	"fmt"
	"regexp"

	"github.com/tidewire/tidewire/internal/db/sqltext"
)

// PostgreSQL counts any replication client whose name matches synchronous_standby_names as a
// standby, as long as it reports a flush position. Tidewire stores no WAL, so it reports one only
// after checking that its name does not match, and withdraws it in the same packet. A reload of
// the setting between two checks therefore never makes it a standby.

var matchesTidewire = regexp.MustCompile(`(?i)(^|[\s(,])"?(\*|` + applicationName + `)"?($|[\s),])`)

var errSynchronous = errors.New(string(CodeSynchronous))

func synchronous(names string) Finding {
	return Finding{
		CodeSynchronous, true, "synchronous_standby_names is " + sqltext.Literal(names) + ", which would count Tidewire as a synchronous standby",
		"list the standbys by their application_name in pg_stat_replication: ALTER SYSTEM SET synchronous_standby_names = 'standby1, standby2', and reload the server",
	}
}

// checkAsynchronous returns an error that wraps errSynchronous if the server would count the feed
// as a standby.
func (d *Database) checkAsynchronous(ctx context.Context) error {
	rows, err := d.query(ctx, "SHOW synchronous_standby_names")
	if err != nil || !matchesTidewire.MatchString(rows[0][0]) {
		return err
	}
	f := synchronous(rows[0][0])
	return fmt.Errorf("%w: %s: %s", errSynchronous, f.Cause, f.Fix)
}
