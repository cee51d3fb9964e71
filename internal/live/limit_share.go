package live

// shares counts the entries in use. An entry counts for the client that took it into use, until all
// have released it.
type shares struct {
	all int
	of  map[string]int // by client; those of the application are only in all
}

// take takes an entry into use for a client, and reports whether it may. A client may use another
// entry while it uses fewer than are free.
func (s *shares) take(en *Entry, client string, most int) bool {
	if s.all >= most || client != "" && s.of[client] >= most-s.all {
		return false
	}
	s.all++
	if en.client = client; client != "" {
		s.of[client]++
	}
	return true
}

func (s *shares) free(en *Entry) {
	s.all--
	if en.client == "" {
		return
	}
	if s.of[en.client]--; s.of[en.client] == 0 {
		delete(s.of, en.client)
	}
}

// pool bounds the entries of one kind: those of queries, or row checks. The engine's mu guards it.
type pool struct {
	most      int
	size      int // the entries, those that linger included
	shares    shares
	lingerers []lingerer // the one that ends first stands first
	idleBytes int64      // the weight of the entries that nobody holds
}

// setIdle notes the weight of an entry that nobody holds, or zero for any other.
func (p *pool) setIdle(en *Entry, bytes int64) {
	p.idleBytes += bytes - en.idleBytes
	en.idleBytes = bytes
}

func newPool(most int) pool { return pool{most: most, shares: shares{of: map[string]int{}}} }
