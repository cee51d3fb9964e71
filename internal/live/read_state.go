package live

// readState says where an entry's next read stands, and what happens to transactions meanwhile.
// The entry's mu guards it. Its methods only change the state; those of [Entry] in reread.go also
// move the jobs.
//
// The phase has these transitions:
//
//	readNone          request → readQueued
//	readQueued        preferEvaluation → evaluationQueued;  begin → readRunning
//	evaluationQueued  request, void → readQueued;           begin → readRunning
//	either of these   deferRead → readDeferred
//	readDeferred      request → readQueued
//	readRunning       void → readVoid;                      end → readNone
//	readVoid          end → readNone
//
// The intake has these:
//
//	applying  hold → holding;     drop → dropping
//	holding   resume → applying;  drop → dropping
//	dropping  begin, join → holding
type readState struct {
	phase  readPhase
	intake intake
	// capturing means that the jobs applied since the running read began are kept for its result.
	capturing bool
	// repeat means that another read was requested, for the time due, while this one runs.
	repeat bool
	// lost means that changes may be missing, so the next result begins a new epoch if it differs.
	lost bool
	// released means that all callers of Acquire have released the entry.
	released bool
	// detached means that the last read was shown during an outage, and that the entry cannot
	// follow the feed from there. It drops transactions, and is read again for each [Mark]. The end
	// of the outage sets one.
	detached bool

	seq       uint64        // names the entry's place among the reads that wait
	due       int64         // when the next read may begin, on the engine's clock
	began     int64         // when the last read began
	most      int           // how many entries may share the statement of the next read; zero means any number
	opener    string        // the id of an actor who has waited for the first read
	postponed *postponement // until the entry is queued again
	// wokenState is the first state of the window ([progress]) that a new user may see after the
	// entry was stale for lack of users.
	wokenState uint64
	duty       duty
}

type readPhase uint8

const (
	readNone         readPhase = iota
	readQueued                 // the entry waits for a reader
	evaluationQueued           // likewise, and an evaluation can replace the read
	readRunning                // it lasts until a worker has installed the result
	readVoid                   // a read runs, but its result must not be used
	readDeferred               // a read is needed, but waits until somebody uses the entry
)

// intake is what an entry does with the transactions that reach it.
type intake uint8

const (
	applying intake = iota // workers apply them
	holding                // they wait for the result of a read
	dropping               // they are dropped, because a read that begins later includes them
)

func (s *readState) queued() bool { return s.phase == readQueued || s.phase == evaluationQueued }

func (s *readState) running() bool { return s.phase == readRunning || s.phase == readVoid }

// blocked reports whether workers leave the entry's jobs alone.
func (s *readState) blocked() bool { return s.intake != applying }

// request asks for a read of the whole result, no earlier than at. It reports whether the entry
// needs a new place in the queue of the readers.
func (s *readState) request(at int64) (enqueue bool) {
	if s.running() {
		if !s.repeat || at < s.due {
			s.repeat = true
			s.due = at
		}
		return false
	}
	enqueue = !s.queued() || at < s.due
	s.phase = readQueued
	if enqueue {
		s.due = at
	}
	return enqueue
}

// preferEvaluation lets an evaluation replace the queued read, until the next request.
func (s *readState) preferEvaluation() {
	if s.phase == readQueued {
		s.phase = evaluationQueued
	}
}

// deferRead gives up the entry's place in the queue, but remembers that it needs a read.
func (s *readState) deferRead() { s.phase = readDeferred }

// begin starts the queued read. during is the least strict intake that the strategy allows.
func (s *readState) begin(now int64, during intake) {
	s.phase = readRunning
	s.began = now
	s.repeat = false
	s.duty.urgent = false
	s.join() // this read includes what was dropped
	s.intake = max(s.intake, during)
	s.capturing = s.intake == applying
}

// hold makes jobs wait. It reports whether workers were applying them.
func (s *readState) hold() (changed bool) {
	if s.intake != applying {
		return false
	}
	s.intake = holding
	return true
}

func (s *readState) drop() { s.intake = dropping }

// join stops dropping, because a read is known to include everything that was dropped.
func (s *readState) join() {
	if s.intake == dropping {
		s.intake = holding
	}
}

// resume lets workers apply the jobs that have waited for a result. It reports whether any may
// have waited. An entry that is dropping waits for the next result.
func (s *readState) resume() (changed bool) {
	s.capturing = false
	if s.intake != holding {
		return false
	}
	s.intake = applying
	return true
}

// void says that only a whole read which begins later can serve the entry.
func (s *readState) void() {
	s.capturing = false
	switch s.phase {
	case evaluationQueued:
		s.phase = readQueued
	case readRunning:
		s.phase = readVoid
	}
}

// end ends the running read. It reports whether another was requested meanwhile.
func (s *readState) end() (repeat bool) {
	repeat = s.repeat
	s.phase = readNone
	s.capturing = false
	s.repeat = false
	return repeat
}
