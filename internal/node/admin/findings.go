package admin

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/query/advise"
	"github.com/tidewire/tidewire/wire"
)

const (
	findingWindow = 5 * time.Minute // how long a finding outlasts its last occurrence
	maxLag        = 10 * time.Second
	maxPerCode    = 10
)

func (a *API) listFindings(r *http.Request) (any, error) {
	l := gather(a, r, slices.Concat(a.rejectionFindings(), a.claimFindings(r.Context()), a.sourceFindings(), a.documentFindings(), a.storageFindings(r), a.webhookFindings(), a.committedFindings(), a.slowFindings(), a.queryFindings(r), waitFindings(a.node(), a.Activity.Running(0)), a.nodeFindings(), a.memoryFindings(), a.engineFindings(), a.feedFindings(r.Context()), a.configFindings(r)))
	l.Items = append(l.Items, a.clusterFindings(r, l.Nodes.Asked, l.Nodes.Asked-l.Nodes.Answered)...)
	l.Items = merge(l.Items, func(f finding.Finding) string { return string(f.Severity) + f.Code + f.Subject + f.Fix }, func(*finding.Finding, finding.Finding) {})
	if !a.forwarded(r) {
		l.Items = abridged(l.Items)
	}
	return l, nil
}

// abridged keeps [maxPerCode] findings of each code, and one that counts the others.
func abridged(all []finding.Finding) []finding.Finding {
	totals, seen := map[string]int{}, map[string]int{}
	for _, f := range all {
		totals[f.Code]++
	}
	kept := all[:0]
	for _, f := range all {
		seen[f.Code]++
		if others := totals[f.Code] - maxPerCode; seen[f.Code] == maxPerCode+1 && others > 1 {
			message := fmt.Sprintf("%d more findings of this kind are not listed.", others)
			f = finding.Warn(f.Code, "", message, "Fix the listed ones to see them.").As(f.Severity)
		}
		if seen[f.Code] <= maxPerCode+1 {
			kept = append(kept, f)
		}
	}
	return kept
}

func who(actor string) string { return cmp.Or(actor, "An anonymous client") }

func (a *API) rejectionFindings() (found []finding.Finding) {
	for _, e := range a.findRejections(func(e *Event) bool { return time.Since(e.Time) < findingWindow }) {
		f := finding.Finding{Severity: finding.Critical, Subject: e.Name, Actor: e.Actor, Connection: e.Connection, Fix: "See the trace or the server log for the cause."}
		switch {
		case e.Code == wire.CodeOriginForbidden:
			found = append(found, originFinding(e))
		case e.Type == typeTicket:
			found = append(found, keyFinding(e))
		case e.Code == wire.CodeGuardFailed:
			f.Code, f.Message = "GUARD_FAILING", fmt.Sprintf("The guard of %s could not be evaluated.", e.Name)
			found = append(found, f)
		case e.Type == typeMutate && serverFault(e.Code):
			f.Code, f.Message = "MUTATION_FAILING", fmt.Sprintf("Mutation %s failed with %s.", e.Name, e.Code)
			found = append(found, f)
		case e.Code == wire.CodeRecordGone: // the row may simply not exist
		case e.Actor != "": // anonymous clients have no claims
			for _, claim := range e.missingClaims(a.OptionalClaims) {
				f.Code, f.Severity, f.Subject = "CLAIM_MISSING", finding.Warning, claim
				f.Message = fmt.Sprintf("%s was denied %s: a rule reads the claim %s, which is missing or null.", e.Actor, e.Name, claim)
				f.Fix = fixMissingClaim
				found = append(found, f)
			}
		}
	}
	return found
}

func (a *API) slowFindings() (found []finding.Finding) {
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
		found = append(found, finding.Finding{
			Code: "SLOW_CONSUMER", Severity: finding.Warning, Subject: c.ID, Actor: c.Actor, Connection: c.ID, Message: message + ".",
			Fix: "Check the client and its network, publish less, or give the channel a history or the latest policy.",
		})
	}
	return found
}

func (a *API) queryFindings(r *http.Request) (found []finding.Finding) {
	for name, result := range a.analyze(r) {
		if result.Error != "" {
			found = append(found, finding.Finding{
				Code: "QUERY_CHECK_FAILED", Severity: finding.Warning, Subject: name,
				Message: fmt.Sprintf("Query %s could not be checked: %s", name, result.Error),
				Fix:     "Check that the database is available and its schema matches the query.",
			})
		}
		for _, advice := range result.found {
			if advice.Code == advise.CodeIndex && advice.Severity == finding.Warning {
				found = append(found, finding.Finding{
					Code: advice.Code, Severity: finding.Warning, Subject: name,
					Message: fmt.Sprintf("Query %s: %s.", name, advice.Message), Fix: advice.Fix,
				})
			}
		}
	}
	return found
}

func (a *API) nodeFindings() []finding.Finding {
	if a.Queries == nil {
		return nil
	}
	lag := a.Queries.Lag()
	if lag < maxLag {
		return nil
	}
	return []finding.Finding{{
		Code: "REPLICATION_LAG", Severity: finding.Critical, Subject: a.node(),
		Message: fmt.Sprintf("Node %s is %s behind the database.", a.node(), lag.Round(time.Second)),
		Fix:     "Look for a large transaction or an unavailable database, and run tidewire doctor.",
	}}
}
