package endpoints

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
)

// This file keeps the refresh of an HTML page from repeating an action. Nobody has chosen to make
// such a page live, and its GET may mark a message as read or log a download.

const (
	// pageHeader says that a request for a ticket is that of an HTML page.
	pageHeader = "Tidewire-Page"
	// pausedTicket tells the page's script to make no request.
	pausedTicket   = "paused"
	codePageWrites = "ENDPOINT_PAGE_WRITES"
)

// sessionTables are the usual names of session stores, which every request may write.
var sessionTables = []string{"session", "sessions", "user_sessions", "django_session"}

// timeName matches the columns that usually hold a time. It serves for numbers and texts, and for a
// table that is only written, which is never described.
var timeName = regexp.MustCompile(`(_at|_on|At)$|^last_?(?i:seen|login|active|activity|used|access)$`)

// firstAction returns a write of the request that is more than a time or its session, or nil.
func (d *draft) firstAction() *analysis.Action {
	for _, action := range d.actions {
		isSession := slices.Contains(sessionTables, strings.ToLower(action.Name.Table))
		isOther := func(column string) bool { return !d.isTime(action.Name, column) }
		if !isSession && (action.Columns == nil || slices.ContainsFunc(action.Columns, isOther)) {
			return &action
		}
	}
	return nil
}

func (d *draft) isTime(name row.Name, column string) bool {
	if table := d.schema.table(name); table != nil {
		for _, c := range table.Columns {
			if strings.EqualFold(c.Name, column) && c.Type.Kind != row.Int && c.Type.Kind != row.Text {
				return c.Type.Kind == row.Timestamp || c.Type.Kind == row.TimestampTZ
			}
		}
	}
	return timeName.MatchString(column)
}

// pause records why a page gets no ticket.
func (s *Service) pause(in *request, action analysis.Action) {
	subject := cmp.Or(strings.TrimPrefix(action.Name.String(), "."), "an unknown table")
	f := finding.Warn(codePageWrites, subject,
		"A page is not refreshed, because its request writes to "+subject+", which a refresh would repeat.",
		"Move that write to a POST. If the page need not be live, add its path to the adapter's skip.")
	s.notes.replace(sighting{in.received, in.route, in.form}, []finding.Finding{f})
	s.Record.update(routeID(in.route), func(route *Route) {
		route.Reads = []Read{{Name: subject, Followed: "paused", Cause: f.Message, Fix: f.Fix}}
		route.ReadAt = in.received.UTC()
	})
}
