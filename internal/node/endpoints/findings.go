package endpoints

import (
	"cmp"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/internal/node/endpoints/analysis"
	"github.com/tidewire/tidewire/internal/query/advise"
)

// The findings of live endpoints name tables and functions, but never quote SQL or parameters.
const (
	codeWhole   = "ENDPOINT_TABLE_WHOLE"
	codeTimed   = "ENDPOINT_TIMED"
	codeOldRows = "ENDPOINT_OLD_ROWS"
	codeWaits   = "ENDPOINT_WAITS"
)

func wholeFinding(table row.Name) finding.Finding {
	return finding.Warn(codeWhole, table.String(),
		fmt.Sprintf("An endpoint reads %s without a key, so every change of it causes refetches.", table),
		"A list of all its rows needs no change. If the endpoint shows only some, select them by an equality, "+
			"or join them by an indexed column to rows that are selected so.")
}

func unindexedFinding(table row.Name, joined *description, column string) finding.Finding {
	const format = "An endpoint joins %s to %s.%s, which has no index, so every change of %[1]s causes refetches."
	create := advise.CreateIndex(joined.table.Table, "", sqltext.Quote(column), joined.stored.Partitioned)
	return finding.Warn(codeWhole, table.String(), fmt.Sprintf(format, table, joined.table.Name, column), create)
}

func longListFinding(table row.Name) finding.Finding {
	return finding.Warn(codeWhole, table.String(),
		fmt.Sprintf("An endpoint reads %s by more values than a ticket holds, "+
			"so every change of it causes refetches.", table),
		"Return fewer rows at a time, or also select them by an equality with one value.")
}

func wrongCountFinding(table row.Name) finding.Finding {
	return finding.Warn(codeWhole, table.String(),
		fmt.Sprintf("An endpoint reads %s with more or fewer values than placeholders, "+
			"so every change of it causes refetches.", table),
		"Pass the statement exactly one value for each placeholder.")
}

func longPathFinding(table row.Name) finding.Finding {
	return finding.Warn(codeWhole, table.String(),
		fmt.Sprintf("An endpoint reaches %s by a path of more than %d joins, "+
			"so every change of it causes refetches.", table, analysis.MaxJoins),
		"Also select a table nearer to it by an equality, or split the statement.")
}

func timedFinding(subject, cause, fix string) finding.Finding {
	const format = "Pages refetch an endpoint every %.0f seconds, because %s."
	return finding.Warn(codeTimed, subject, fmt.Sprintf(format, timedLife.Seconds(), cause), fix)
}

var tooManyTablesFinding = timedFinding("request",
	"it reads more tables than a ticket can name", "Split the endpoint.")

var tooMuchWorkFinding = timedFinding("request",
	"its statements are too large to analyze", "Split the endpoint.")

func twinsFinding(table string) finding.Finding {
	return timedFinding(table, "it reads "+table+", and several schemas have such a table",
		"Name the schema in the statement.")
}

// gapFinding names the first tables of the statement, by which a developer can find it.
func gapFinding(gap analysis.Gap, tables []row.Name) finding.Finding {
	if gap.Function == "" {
		var names []string
		for _, name := range tables[:min(len(tables), 3)] {
			names = append(names, name.Table)
		}
		subject := "statement"
		if names != nil {
			subject += " on " + strings.Join(names, ", ")
		}
		construct := cmp.Or(gap.Construct, "a clause or a join that Tidewire cannot analyze")
		return timedFinding(subject, "it runs a "+subject+" with "+construct,
			"Use plain SELECT statements with positional parameters, or declare the query.")
	}
	return timedFinding(gap.Function+"()",
		fmt.Sprintf("it calls the function %s, which may read any table", gap.Function),
		"Read those tables in the statement itself, or declare the query.")
}

func oldRowsFinding(table row.Name, fix string) finding.Finding {
	return finding.Warn(codeOldRows, table.String(),
		fmt.Sprintf("The feed lacks old rows of %s, so its updates and deletes cause unrelated refetches.", table),
		fix)
}

// longWait is the wait for a turn beyond which a route gets a finding.
const longWait = 10 * time.Second

func waitsFinding(route string) finding.Finding {
	const format = "Viewers of %s have waited over %.0f seconds for a change, " +
		"because the backend cannot refetch it for all of them sooner."
	return finding.Warn(codeWaits, route, fmt.Sprintf(format, route, longWait.Seconds()),
		"Use a declared query, which is read once for all viewers, or make the route faster. "+
			"If limits.signals_per_second is set, raise it.")
}

// notes has the findings of the last [fullLife], since a ticket may last that long.
type notes struct {
	mu   sync.Mutex
	seen map[finding.Finding]sighting
}

// sighting is the last occurrence of a finding. Only a finding of a request has a route and a form.
type sighting struct {
	at    time.Time
	route string
	form  uint32 // see [request.form]
}

const maxNotes = 200

// add keeps a finding that no request has caused.
func (n *notes) add(at time.Time, f finding.Finding) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addLocked(sighting{at: at}, f)
}

// replace keeps the findings of a request, in place of those of earlier requests with the same
// form. A finding therefore ends when a migration has fixed it, and no sooner.
func (n *notes) replace(s sighting, findings []finding.Finding) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.seen, func(_ finding.Finding, last sighting) bool {
		return last.route == s.route && last.form == s.form
	})
	for _, f := range findings {
		n.addLocked(s, f)
	}
}

func (n *notes) addLocked(s sighting, f finding.Finding) {
	if n.seen == nil {
		n.seen = map[finding.Finding]sighting{}
	}
	if _, isKnown := n.seen[f]; isKnown || len(n.seen) < maxNotes {
		n.seen[f] = s
	}
}

// forget drops a finding that has been fixed.
func (n *notes) forget(code string, table row.Name) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.seen, func(f finding.Finding, _ sighting) bool {
		return f.Code == code && f.Subject == table.String()
	})
}

func (n *notes) all() (findings []finding.Finding) {
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.seen, func(_ finding.Finding, last sighting) bool {
		return time.Since(last.at) > fullLife
	})
	for f, last := range n.seen {
		if last.route != "" && last.route != unnamedRoute {
			f.Message += " Last seen on " + last.route + "."
		}
		findings = append(findings, f)
	}
	return findings
}

func (n *notes) count(code string) (count int) {
	for _, f := range n.all() {
		if f.Code == code {
			count++
		}
	}
	return count
}

// Findings returns what recent tickets could not follow by keys.
func (s *Service) Findings() []finding.Finding { return s.notes.all() }
