package row_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/internal/db/row"
)

func TestOnlyAZoneForAPostgreSQLTimestampNamesTheSetting(t *testing.T) {
	t.Parallel()
	timestamp, _ := row.PostgresType(1114, row.C)
	date, _ := row.PostgresType(1082, row.C)
	datetime := row.Type{Kind: row.Timestamp, Engine: row.MySQL}.AsUTC()
	for _, c := range []struct {
		typ   row.Type
		text  string
		named bool
	}{
		{timestamp, "2027-01-31T12:00:00.000Z", true},
		{timestamp, "2027-01-31 12:00+02", true},
		{timestamp, "tomorrow", false},
		{timestamp.AsUTC(), "2027-02-31T12:00:00Z", false},
		{date, "2027-01-31T12:00:00Z", false},
		{datetime, "2027-02-31T12:00:00Z", false},
		{row.Type{Kind: row.Timestamp}, "2027-01-31T12:00:00Z", false}, // declared, on any database
	} {
		_, err := row.ParseText(c.typ, c.text)
		if !errors.Is(err, row.ErrSyntax) || strings.Contains(err.Error(), "postgres.timestamps") != c.named {
			t.Errorf("%s as %s: %v, want an error that names the setting: %t", c.text, c.typ.Kind, err, c.named)
		}
	}
}
