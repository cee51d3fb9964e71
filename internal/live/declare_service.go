package live

// service says how the engine serves the results of a template. A template gets it when it is
// declared, and passes it on to its variants and to its shared part.
type service struct {
	pool     *pool
	outlet   audience
	priority priority
	// admit, if not nil, returns an error for a plan that must not serve an actor.
	admit func(*plan) error
	// verdictOnly means that holders ask only whether a row is shown. They need no frames, but must
	// hear when that becomes undecided, or is known again.
	verdictOnly bool
	// unfiltered means that a table which is read without an entity never gets its policies.
	unfiltered bool
	// unreported keeps a query that no operator has written out of timings and advice.
	unreported bool
}

// priority says how urgent the reads of a result are.
type priority uint8

const (
	// foreground reads are due as soon as possible, and form the engine's backlog.
	foreground priority = iota
	// polling reads recur all the time during an outage of the feed. They are timed so as to share
	// statements, and do not count as a backlog, which would hold back other reads.
	polling
)

func queryService(entries *pool) service {
	return service{pool: entries, outlet: subscribers{}, priority: foreground}
}

func rowCheckService(checks *pool) service {
	return service{
		pool:     checks,
		outlet:   checkHolders{},
		priority: polling,
		// An actor's variant may have other policies than the one that was checked at the start.
		admit:       (*plan).checkPrompt,
		verdictOnly: true,
		unfiltered:  true,
		unreported:  true,
	}
}
