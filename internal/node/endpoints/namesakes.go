package endpoints

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqldialect"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

// This file deals with names that may stand for something else in the application's session than
// in Tidewire's: for a table of another schema or database, or for the application's own function.

// databaseHeader has the percent-encoded names of the MySQL databases in which statements have run.
const databaseHeader = "Tidewire-Database"

// otherSchema returns the schema whose tables a statement reads if that comes first on the
// application's search path. It is empty if there is none, or if there are several: those are left
// to the timer.
func (d *draft) otherSchema(plan *analysis.Plan) (other string) {
	for _, name := range plan.Names {
		known := d.schema.byName[name]
		if name.Schema != "" || known == nil || known.table == nil {
			continue
		}
		for _, namesake := range known.namesakes {
			switch {
			case len(known.namesakes) == sqldialect.MaxLocations-1: // There may be even more.
			case !plan.MayRead(known.table.Name, namesake.Columns):
				continue
			case other == "" || other == namesake.Schema:
				other = namesake.Schema
				continue
			}
			d.addTimed(twinsFinding(name.Table))
			return ""
		}
	}
	return other
}

// resolve returns what a name stands for if a schema comes first on the search path.
func (s *schema) resolve(name row.Name, first string) row.Name {
	isThere := func(l sqldialect.Location) bool { return l.Schema == first }
	if known := s.byName[name]; name.Schema == "" && known != nil && slices.ContainsFunc(known.namesakes, isThere) {
		name.Schema = first
	}
	return name
}

// addCalls leaves a statement to the timer if the application has a function with a name that the
// plan takes for harmless.
func (d *draft) addCalls(plan *analysis.Plan) {
	if d.schema.session == nil {
		if len(plan.Calls) > 0 {
			d.life = min(d.life, timedLife)
		}
		return
	}
	for _, name := range d.schema.session.Functions {
		if plan.Calls[name] {
			d.addTimed(gapFinding(analysis.Gap{Function: name}, nil))
		}
	}
}

// addDatabases leaves a request to the timer if its [databaseHeader] has another database than the
// node's.
func (d *draft) addDatabases(header string) {
	if header == "" || d.schema.session == nil { // Without a session, no table is followed yet.
		return
	}
	for encoded := range strings.SplitSeq(header, ",") {
		name, err := url.PathUnescape(strings.TrimSpace(encoded))
		if err != nil || name != d.schema.session.Database {
			d.addTimed(otherDatabaseFinding(name))
			return
		}
	}
}

func otherDatabaseFinding(name string) finding.Finding {
	return timedFinding("database", fmt.Sprintf("it reads the database %.64q, which is not Tidewire's", name),
		"Give Tidewire the database that the application reads.")
}
