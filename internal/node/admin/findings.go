package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/tidewire/tidewire/wire"
)

const (
	findingWindow = 5 * time.Minute // how long a finding outlasts its last occurrence
	maxLag        = 10 * time.Second
	maxPerCode    = 10

	critical = "critical"
	warning  = "warning"
)

// Finding is a problem that may need an operator.
type Finding struct {
	Code     string `json:"code"`
	Severity string `json:"severity"`
	// Subject is the claim, connection, query, mutation, channel or node, depending on the code.
	Subject    string `json:"subject"`
	Message    string `json:"message"`
	Fix        string `json:"fix"`
	Actor      string `json:"actor,omitempty"`
	Connection string `json:"connection,omitempty"`
}

func (a *API) listFindings(r *http.Request) (any, error) {
	l := gather(a, r, slices.Concat(a.rejectionFindings(), a.claimFindings(r.Context()), a.sourceFindings(), a.documentFindings(), a.storageFindings(r), a.webhookFindings(), a.slowFindings(), a.queryFindings(r), a.nodeFindings(), a.memoryFindings(), a.engineFindings(), a.feedFindings(r.Context()), a.configFindings(r)))
	l.Items = append(l.Items, a.clusterFindings(r, l.Nodes.Asked, l.Nodes.Asked-l.Nodes.Answered)...)
	l.Items = merge(l.Items, func(f Finding) string { return f.Severity + f.Code + f.Subject + f.Fix }, func(*Finding, Finding) {})
	counts := map[string]int{}
	l.Items = slices.DeleteFunc(l.Items, func(f Finding) bool {
		counts[f.Code]++
		return counts[f.Code] > maxPerCode
	})
	return l, nil
}

func who(actor string) string { return cmp.Or(actor, "An anonymous client") }

func (a *API) rejectionFindings() (found []Finding) {
	for _, e := range a.findRejections(func(e *Event) bool { return time.Since(e.Time) < findingWindow }) {
		f := Finding{Severity: critical, Subject: e.Name, Actor: e.Actor, Connection: e.Connection, Fix: "See the trace or the server log for the cause."}
		switch {
		case e.Code == wire.CodeOriginForbidden:
			found = append(found, originFinding(e))
		case e.Code == wire.CodeGuardFailed:
			f.Code, f.Message = "GUARD_FAILING", fmt.Sprintf("The guard of %s could not be evaluated.", e.Name)
			found = append(found, f)
		case e.Type == typeMutate && serverFault(e.Code):
			f.Code, f.Message = "MUTATION_FAILING", fmt.Sprintf("Mutation %s failed with %s.", e.Name, e.Code)
			found = append(found, f)
		case e.Code == wire.CodeRecordGone: // the row may simply not exist
		case e.Actor != "": // anonymous clients have no claims
			for _, claim := range e.missingClaims(a.OptionalClaims) {
				f.Code, f.Severity, f.Subject = "CLAIM_MISSING", warning, claim
				f.Message = fmt.Sprintf("%s was denied %s: a rule reads the claim %s, which is missing or null.", e.Actor, e.Name, claim)
				f.Fix = fixMissingClaim
				found = append(found, f)
			}
		}
	}
	return found
}

func (a *API) slowFindings() (found []Finding) {
	for _, c := range a.slow.find(filter{}) {
		message := who(c.Actor) + " read too slowly"
		if len(c.Subscriptions) > 0 {
			worst := slices.MaxFunc(c.Subscriptions, func(a, b Subscription) int {
				return cmp.Or(cmp.Compare(a.Missed, b.Missed), a.Queued-b.Queued)
			})
			if worst.Missed > 0 || worst.Queued > 0 {
				message += fmt.Sprintf(" from %s (messages queued: %d, missed: %d)", cmp.Or(worst.Channel, worst.Query), worst.Queued, worst.Missed)
			}
		}
		if c.Closed {
			message += " and is disconnected"
		}
		found = append(found, Finding{
			Code: "SLOW_CONSUMER", Severity: warning, Subject: c.ID, Actor: c.Actor, Connection: c.ID, Message: message + ".",
			Fix: "Check the client and its network, publish less, or give the channel a history or the latest policy.",
		})
	}
	return found
}

func (a *API) queryFindings(r *http.Request) (found []Finding) {
	for name, result := range a.analyze(r) {
		if result.Error != "" {
			found = append(found, Finding{
				Code: "QUERY_CHECK_FAILED", Severity: warning, Subject: name,
				Message: fmt.Sprintf("Query %s could not be checked: %s", name, result.Error),
				Fix:     "Check that the database is available and its schema matches the query.",
			})
		}
		for _, advice := range result.Advice {
			if advice.Urgent && strings.HasPrefix(advice.Fix, "CREATE INDEX") {
				found = append(found, Finding{
					Code: "QUERY_WITHOUT_INDEX", Severity: warning, Subject: name,
					Message: fmt.Sprintf("Query %s: %s.", name, advice.Problem), Fix: advice.Fix,
				})
			}
		}
	}
	return found
}

func (a *API) nodeFindings() []Finding {
	if a.Queries == nil {
		return nil
	}
	lag := a.Queries.Lag()
	if lag < maxLag {
		return nil
	}
	return []Finding{{
		Code: "REPLICATION_LAG", Severity: critical, Subject: a.node(),
		Message: fmt.Sprintf("Node %s is %s behind the database.", a.node(), lag.Round(time.Second)),
		Fix:     "Look for a large transaction or an unavailable database, and run tidewire doctor.",
	}}
}
