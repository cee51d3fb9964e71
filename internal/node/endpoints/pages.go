package endpoints

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

// This file decides whether the request of an HTML page has acted, so that no refresh may repeat
// it. Nobody has chosen to make such a page live, and its GET may mark a message as read or log a
// download.

const (
	// pageHeader says that a request for a ticket is that of an HTML page.
	pageHeader = "Tidewire-Page"
	// actedHeader names what the page's request has done outside the database.
	actedHeader = "Tidewire-Acted"
	// pausedTicket tells the page's script to make no request.
	pausedTicket   = "paused"
	codePageWrites = "ENDPOINT_PAGE_WRITES"
	codePageActs   = "ENDPOINT_PAGE_ACTS"
)

// bookkeepingTables are the usual names of session stores, and the tables of Laravel's Telescope
// and Pulse. Every request may write them.
var bookkeepingTables = strings.Fields(`session sessions user_sessions django_session
	telescope_entries telescope_entries_tags pulse_entries pulse_aggregates pulse_values`)

func isBookkeeping(table row.Name) bool {
	return slices.Contains(bookkeepingTables, strings.ToLower(table.Table))
}

// activityName matches the times that only say when a row was last used, or until when it lasts.
// Examples are last_seen_at, lastLogin, updated_unix and expire_date. A time such as read_at or
// confirmed_at records an action.
var activityName = regexp.MustCompile(`(?i)^(` +
	`last_?(seen|login|logged_?in|sign_?in|active|activity|used|access|accessed|request|visit|visited|online|ping|heartbeat)|` +
	`(last_?|date_?)?(updated?|modified)|expires?|expiry|expiration` +
	`)_?(at|on|date|time|timestamp|unix|utc)?$`)

// actingWrites returns the writes of the request that a refresh must not repeat. repeatable has
// further tables that may be written.
func (d *draft) actingWrites(repeatable []string) []analysis.Action {
	return slices.DeleteFunc(slices.Clone(d.actions), func(action analysis.Action) bool {
		isListed := slices.ContainsFunc(repeatable, func(name string) bool { return namesTable(name, action.Name) })
		isOther := func(column string) bool { return !activityName.MatchString(column) }
		isActivity := action.Columns != nil && !slices.ContainsFunc(action.Columns, isOther)
		return isListed || isActivity || isBookkeeping(action.Name)
	})
}

// namesTable reports whether a listed name means a written table. Either may lack its schema.
func namesTable(listed string, written row.Name) bool {
	schema, table, hasSchema := strings.CutLast(listed, ".")
	if !hasSchema {
		return strings.EqualFold(listed, written.Table)
	}
	return strings.EqualFold(table, written.Table) && (written.Schema == "" || strings.EqualFold(schema, written.Schema))
}

// whyPaused returns the finding for a request that has acted.
func (s *Service) whyPaused(in *request, d *draft) (why finding.Finding, hasActed bool) {
	if !in.isPage {
		return finding.Finding{}, false
	}
	if in.acted != "" {
		return effectFinding(in.acted), true
	}
	writes := d.actingWrites(s.RepeatableWrites)
	if len(writes) == 0 {
		return finding.Finding{}, false
	}
	return writesFinding(writes, s.RepeatableWrites), true
}

const skipAdvice = "If the page need not be live, add its path to the adapter's skip."

// effects has the values of the [actedHeader].
var effects = map[string]string{
	"mail":   "sends mail",
	"job":    "queues a job",
	"secret": "shows a secret that it takes from the session or puts into it",
}

func effectFinding(acted string) finding.Finding {
	if effects[acted] == "" { // A later adapter may know more effects.
		acted = "an effect"
	}
	fix := "Move that to a POST. " + skipAdvice
	if acted == "secret" {
		fix = "Nothing is needed if the page shows a key or a challenge. For a message, use the framework's flash messages."
	}
	const format = "A page is not refreshed, because its request %s, which a refresh would repeat."
	return finding.Warn(codePageActs, acted, fmt.Sprintf(format, cmp.Or(effects[acted], "has an effect")), fix)
}

// writesFinding prints the line that would allow all the writes, beside the tables that are listed.
func writesFinding(writes []analysis.Action, listed []string) finding.Finding {
	const format = "A page is not refreshed, because its request writes to %s, which a refresh would repeat."
	var tables []string
	for _, write := range writes {
		if write.Name.Table == "" {
			const subject = "an unknown table"
			return finding.Warn(codePageWrites, subject, fmt.Sprintf(format, subject), "Move that write to a POST. "+skipAdvice)
		}
		tables = append(tables, strings.TrimPrefix(write.Name.String(), "."))
	}
	slices.Sort(tables)
	tables = slices.Compact(tables)
	return finding.Warn(codePageWrites, tables[0], fmt.Sprintf(format, strings.Join(tables, ", ")),
		"Move that write to a POST. If each refresh may repeat it, extend or add this line in the server's file: "+
			"repeatable_writes: ["+strings.Join(slices.Concat(listed, tables), ", ")+"]")
}

// notePause records why a page gets no ticket.
func (s *Service) notePause(in *request, why finding.Finding) {
	s.notes.replace(sighting{in.received, in.route, in.form}, []finding.Finding{why})
	s.Record.update(routeID(in.route), func(route *Route) {
		route.Reads = []Read{{Name: why.Subject, Followed: "paused", Cause: why.Message, Fix: why.Fix}}
		route.ReadAt = in.received.UTC()
	})
}
