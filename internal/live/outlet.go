package live

// outlet is where the versions of an entry go: to [subscribers], to the [checkHolders] of a row
// check, or to the viewers of a [sharedResult]. An entry keeps its outlet for life.
type outlet interface {
	// publish passes on the frame that leads to the entry's present version. g is the group of its
	// transaction, or nil.
	publish(en *Entry, f Frame, g *group)
	// keep is called when the rows or includes have changed, but not what the entry shows of them.
	keep(en *Entry, g *group)
	// restart passes on a version to which no frame leads: the first, or that of a new epoch.
	restart(en *Entry, first bool)
	// fail buries an entry that cannot go on, and tells those who depend on it.
	fail(en *Entry, err error)
	// watched reports whether somebody sees the entry's versions without holding it.
	watched() bool
}

// audience is the outlet of entries that callers hold, which a shared entry is not.
type audience interface {
	outlet
	// registerLocked lets holders find a new entry. The caller holds the engine's mu.
	registerLocked(en *Entry)
	// staleChanged is called when [Entry.Stale] has changed.
	staleChanged(en *Entry)
}

// subscribers is the outlet of a query's result. It calls the functions in [Options].
type subscribers struct{}

func (s subscribers) publish(en *Entry, f Frame, g *group) {
	en.e.stats.patches.Add(1)
	noteVersion(en, f.Version, f.risk != nil)
	if g != nil && g.span != nil {
		en.e.opts.Commits.PublishLate(en, f)
	} else {
		s.send(en, f)
	}
	if f.risk != nil {
		s.noteRevocation(en, *f.risk)
	}
	g.published(en)
}

func (subscribers) noteRevocation(en *Entry, r risk) {
	if hooks := commitHooks(en.e); hooks != nil {
		hooks.Revoked(revocationOf(en, r, en.e.commits.Load()))
	}
}

func (subscribers) keep(*Entry, *group) {}

func (s subscribers) restart(en *Entry, first bool) {
	noteVersion(en, en.Version(), true)
	if !first { // The callers of Acquire ask for the first snapshot themselves.
		s.send(en, en.Snapshot())
		s.noteRevocation(en, risk{scope: anyRow})
	}
}

func (subscribers) send(en *Entry, f Frame) {
	if publish := en.e.opts.Publish; publish != nil {
		publish(en, f)
	}
}

func (subscribers) fail(en *Entry, err error) {
	en.mu.Lock()
	cold := en.ready != nil
	en.mu.Unlock()
	en.bury(err)
	en.e.stats.failed.Add(1)
	if failed := en.e.opts.Failed; !cold && failed != nil {
		failed(en, err)
	}
}

func (subscribers) watched() bool { return false }

func (subscribers) registerLocked(en *Entry) { en.e.nameLocked(en) }

func (subscribers) staleChanged(en *Entry) {
	if tell := en.e.opts.StaleChanged; tell != nil {
		tell(en)
	}
}

// checkHolders is the outlet of a row check, whose holders look at the window when they are told.
type checkHolders struct{}

func (checkHolders) publish(en *Entry, _ Frame, _ *group) { en.e.rowChecks.changed((*rowCheck)(en)) }

func (checkHolders) keep(*Entry, *group) {}

func (h checkHolders) restart(en *Entry, first bool) {
	if !first {
		h.publish(en, Frame{}, nil)
	}
}

func (h checkHolders) fail(en *Entry, err error) {
	en.bury(err)
	h.publish(en, Frame{}, nil)
}

func (checkHolders) watched() bool { return false }

func (checkHolders) registerLocked(*Entry) {}

func (checkHolders) staleChanged(*Entry) {}
