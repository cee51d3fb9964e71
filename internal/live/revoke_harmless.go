package live

// harmless is the last run of an entry's versions in which no frame may have revoked access. A
// client that resumes within it can hold the frames until its other results have caught up. The
// entry's logMu guards it.
type harmless struct{ from, to uint64 }

// noteVersion extends the run by a version that is about to be published, or begins a new run.
func noteVersion(en *Entry, version uint64, mayRevoke bool) {
	en.logMu.Lock()
	defer en.logMu.Unlock()
	h := &en.harmless
	if mayRevoke || version != h.to+1 {
		h.from = version
	}
	h.to = version
}

// HarmlessVersions returns the last versions of the result between which no access was revoked.
// The epoch is empty if the query has no rules.
func (en *Entry) HarmlessVersions() (epoch string, from, to uint64) {
	en.mu.Lock()
	defer en.mu.Unlock()
	en.logMu.Lock()
	defer en.logMu.Unlock()
	// A rule may read only the actor, and so have no inputs.
	if !en.plan.rules.apply() && !en.plan.isRevocable() {
		return "", 0, en.version
	}
	return en.epoch, en.harmless.from, en.harmless.to
}
