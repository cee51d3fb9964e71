package documents

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/hub"
	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
)

const (
	// documentsPerSocket bounds the members of a Hocuspocus socket.
	documentsPerSocket = 64
	// strangerBytes bounds the messages of a socket that has no document open.
	strangerBytes = 256 << 10
	// keepalive is the longest silence toward a client. Both providers reconnect after 30 s without
	// a message, and a page cannot see pings.
	keepalive = 10 * time.Second
	// emptyFor is how long a socket stays open without a document.
	emptyFor = time.Minute
	// refusalsPerSecond and refusalBurst are how often an address is refused a name without a
	// delay.
	refusalsPerSecond = 1
	refusalBurst      = 10
	refusalDelay      = time.Second
)

// socket is one connection. It implements [hub.Handler].
type socket struct {
	// Set by accept, then read-only.
	service *Service
	conn    *hub.Conn
	since   time.Time
	address string        // whose share of limits it takes while it is anonymous
	paceKey string        // its own bucket in [Config].Requests
	request *http.Request // the handshake of a Hocuspocus socket, or nil for y-websocket
	// takesNotices means that the client understands every [notice].
	takesNotices bool
	// checksLineage means that the client never sends the copy of a deleted row: see [copyCheck].
	checksLineage bool
	editorVersion string // from the URL

	opened   atomic.Bool  // it has had a member
	expelled atomic.Bool  // what it has sent must not be stored any more
	spoke    atomic.Int64 // when the last message was sent, in Unix seconds

	// hasClosed means that the client has closed an address. It is owned by the task that reads the
	// inbox.
	hasClosed bool

	// Owned by the hub's reader.
	received  bool // a message was completed by the present read
	fragments int  // the bytes of complete frames since the last message

	mu         sync.Mutex // guards below; taken after the mu of a document
	actor      *string    // nil until it has authenticated
	members    map[string]*member
	standbys   map[string]*standby
	inbox      [][]byte
	inboxBytes int
	incomplete int  // the size of the message that the hub is collecting
	closed     bool // the hub may still read afterwards
	reading    bool // a task works on the inbox
	emptySince time.Time
	holds      int
	withheld   []withheldMessage
	heldBytes  int
}

// AcceptHocuspocus upgrades a request whose client authenticates afterwards. The error is that of
// [hub.Hub.Upgrade].
func (s *Service) AcceptHocuspocus(w http.ResponseWriter, r *http.Request) error {
	k, err := s.accept(w, r)
	if err != nil {
		return err
	}
	k.request = r.Clone(context.WithoutCancel(r.Context()))
	k.takesNotices = r.URL.Query().Has("notices")
	k.checksLineage = k.takesNotices && r.URL.Query().Has("lineage")
	k.conn.CloseAfter(s.cfg.HelloTimeout, closeIdle, "no token was sent in time")
	k.start()
	return nil
}

// AcceptYjs upgrades the request of a y-websocket client. The grant is nil if all are anonymous.
// The arrival began before the client was authenticated, and AcceptYjs ends it.
func (s *Service) AcceptYjs(w http.ResponseWriter, r *http.Request, name string, grant *access.Grant, arrival *clients.Arrival) error {
	k, err := s.accept(w, r)
	if err != nil {
		arrival.End()
		return err
	}
	// The inbox waits until the document is open.
	k.reading = true
	// The task is queued before the socket is read. A client can send its last edits and close at
	// once, and a closing connection takes no more tasks.
	identified := make(chan bool, 1)
	opening := k.conn.Must(laneInbox, func() {
		if <-identified {
			k.open("", name, grant, arrival)
		}
		arrival.End()
		k.readInbox()
	})
	k.start()
	identified <- k.identify(grant, arrival)
	if !opening {
		arrival.End()
	}
	return nil
}

// RejectYjs tells a y-websocket client that its credential is wrong. A page cannot see the status
// of a failed handshake, and would try again forever.
func (s *Service) RejectYjs(w http.ResponseWriter, r *http.Request, reason string) error {
	k, err := s.accept(w, r)
	if err != nil {
		return err
	}
	k.start()
	k.closeRefused(r.PathValue("name"), closeUnauthorized, reason)
	return nil
}

// closeRefused closes a y-websocket client that never had its document. It delays repeated
// refusals, because versions before 3.1 reconnect at once after any close.
func (k *socket) closeRefused(name string, code uint16, reason string) {
	k.expelled.Store(true)
	if prompt, _ := k.service.refusals.Take(fmt.Sprintf("%s %.255s", k.address, name)); prompt {
		k.close(code, reason)
	} else {
		k.conn.CloseAfter(refusalDelay, code, reason)
	}
}

func (s *Service) accept(w http.ResponseWriter, r *http.Request) (*socket, error) {
	conn, err := s.hub.Upgrade(w, r, hub.UpgradeOptions{Protocol: func(offered string) bool { return offered == subprotocol }})
	if err != nil {
		return nil, err
	}
	return &socket{
		service: s, conn: conn, since: time.Now(), members: map[string]*member{},
		address: access.Address(r.RemoteAddr), paceKey: strconv.FormatUint(conn.ID(), 10),
		editorVersion: r.URL.Query().Get(editorVersionKey),
	}, nil
}

func (k *socket) start() {
	s := k.service
	s.mu.Lock()
	s.sockets[k] = struct{}{}
	s.mu.Unlock()
	s.stats.sockets.Add(1)
	k.conn.Start(k)
	if s.stats.draining.Load() {
		k.close(closeRestart, "service restart")
	}
}

func (k *socket) isHocuspocus() bool { return k.request != nil }

func (k *socket) close(code uint16, reason string) { k.conn.Close(code, reason) }

// isStranger reports whether the socket has shown no right to any document.
func (k *socket) isStranger() bool {
	return !k.opened.Load() && (k.isHocuspocus() || k.expelled.Load())
}

// uploadLimit bounds a message of the client.
func (k *socket) uploadLimit() int {
	if k.isStranger() {
		return strangerBytes
	}
	return uploadBytes(int(k.service.largest.Load()))
}

// messageLimit leaves room for a whole document that is encoded less tightly than it is stored.
func (k *socket) messageLimit() int {
	if k.isStranger() {
		return strangerBytes
	}
	largest := int(k.service.largest.Load())
	return largest + largest/2 + strangerBytes
}

// excess returns the part of a socket's buffer that counts toward the node's memory. What a client
// can fill without access to a document does not, or it could crowd out the editors.
func excess(bytes int) int64 { return int64(max(0, bytes-2*strangerBytes)) }

// countIncomplete bounds the message that the hub is still collecting.
func (k *socket) countIncomplete(taken, rest int) *hub.Reason {
	if k.received {
		k.fragments = 0
	} else {
		k.fragments += taken
	}
	size := k.fragments + rest
	k.mu.Lock()
	if !k.closed {
		k.setIncompleteLocked(size)
	}
	k.mu.Unlock()
	switch {
	case size > strangerBytes && k.isStranger():
		// A provider sends what it loads from the device while it waits for its token.
		return &hub.Reason{Code: closeTryAgain, Text: "a large message arrived before a document was open"}
	case size > k.uploadLimit():
		k.service.stats.rejected.Add(1)
		return &hub.Reason{Code: closeTooLarge, Text: "the message is larger than a document may be (max_bytes)"}
	case excess(size) > 0 && !k.service.hasRoom(0):
		return &hub.Reason{Code: closeTryAgain, Text: errMemory.Error()}
	}
	return nil
}

func (k *socket) setIncompleteLocked(size int) {
	k.service.memory.Add(excess(size) - excess(k.incomplete))
	k.incomplete = size
}

// The lanes of a socket's tasks.
const (
	laneInbox  = "inbox"
	laneAccess = "access"
)

// Message implements [hub.Handler].
func (k *socket) Message(_ *hub.Conn, binary bool, data []byte) {
	k.received = true
	if !binary {
		k.close(closeInvalid, "messages must be binary")
		return
	}
	size := len(data) + rowOverhead
	k.mu.Lock()
	charge := excess(k.inboxBytes+size) - excess(k.inboxBytes)
	fits := charge == 0 || k.service.hasRoom(int(charge-excess(k.incomplete)))
	full := !fits || k.inboxBytes+size > k.uploadLimit()+k.messageLimit()
	idle := !k.reading
	if !full {
		k.inbox = append(k.inbox, bytes.Clone(data))
		k.inboxBytes += size
		k.service.memory.Add(charge)
		k.reading = true
	}
	k.mu.Unlock()
	if full {
		k.close(closeTryAgain, "too many messages are waiting")
	} else if idle {
		k.conn.Must(laneInbox, k.readInbox)
	}
}

func (k *socket) readInbox() {
	for {
		k.mu.Lock()
		messages := k.inbox
		k.inbox = nil
		k.reading = len(messages) > 0
		k.mu.Unlock()
		if len(messages) == 0 {
			return
		}
		size := 0
		for _, message := range messages {
			size += len(message) + rowOverhead
			if k.expelled.Load() {
				continue
			}
			if err := k.handle(message); err != nil {
				k.countInvalid(err)
				k.expelled.Store(true)
				k.close(closeInvalid, err.Error())
			}
		}
		k.mu.Lock()
		k.service.memory.Add(excess(k.inboxBytes-size) - excess(k.inboxBytes))
		k.inboxBytes -= size
		k.mu.Unlock()
	}
}

func (k *socket) countInvalid(err error) {
	k.service.stats.rejected.Add(1)
	k.service.log.Warn("closing a document's socket after an invalid message", err.Error())
}

// handle returns an error if a message is malformed. It ignores types that it does not know, and
// messages for a document that is not open: a provider sends edits while it waits for its token,
// and again in the difference that follows.
func (k *socket) handle(message []byte) error {
	r := yupdate.NewReader(message)
	var address string
	if k.isHocuspocus() {
		address = string(r.Text())
	}
	kind := r.Number()
	if kind == typeAuth && k.isHocuspocus() {
		r.Number()
		token := r.Text()
		if r.Err() == nil && k.pace() {
			k.authenticate(address, string(token))
		}
		return r.Err()
	}
	m := k.member(address)
	if r.Err() != nil {
		return r.Err()
	}
	if m == nil {
		k.handleUnopened(address, kind, r)
		return nil
	}
	switch kind {
	case typeSync:
		step, data := r.Number(), r.Bytes()
		if err := r.End(); err != nil {
			return err
		}
		if step == syncVector {
			return m.answerVector(data)
		}
		err := m.edit(data, step == syncDifference)
		if err != nil && k.takesNotices { // The other documents of the socket go on.
			k.countInvalid(err)
			m.leave()
			k.interrupt(address, closeInvalid, "an edit was rejected: "+err.Error())
			return nil
		}
		return err
	case typeAwareness:
		return m.moveCursors(r.Bytes())
	case typeQueryAwareness:
		if k.pace() {
			m.sendAllCursors()
		}
	case typeStateless:
		k.service.log.Warn("a stateless message was dropped; send it on a channel instead", m.name)
	case typeClose:
		k.hasClosed = true
		m.leave()
	}
	return nil
}

// handleUnopened takes a message for an address that has no member.
func (k *socket) handleUnopened(address string, kind uint64, r *yupdate.Reader) {
	switch {
	case kind == typeClose:
		k.endStandby(address)
	case kind == typeSync && r.Number() == syncDifference && k.hasClosed && !k.takesNotices:
		// Only a provider that takes itself for open answers our vector. The queued close of its
		// predecessor has ended its membership, as happens in React's strict mode.
		k.close(closeResend, "the document was closed by an earlier provider")
	}
}

// pace delays an expensive request while the socket is over its rate, or has not taken the earlier
// answers. It reports false if the socket closes meanwhile.
func (k *socket) pace() bool {
	const poll = 20 * time.Millisecond
	for k.conn.Open() {
		wait := poll
		if _, queued := k.conn.Buffered(); queued <= strangerBytes {
			ok, retry := k.service.cfg.Requests.Take(k.paceKey)
			if ok {
				return true
			}
			wait = max(retry, poll)
		}
		if !backoff.Sleep(k.service.ctx, wait) {
			break
		}
	}
	return false
}

func (k *socket) member(address string) *member {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.members[address]
}

func (k *socket) allMembers() []*member {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Collect(maps.Values(k.members))
}

// send queues a message that reveals nothing of a document.
func (k *socket) send(address string, message []byte) {
	if k.isHocuspocus() {
		framed := make([]byte, 0, len(address)+len(message)+2)
		message = append(yupdate.AppendBytes(framed, address), message...)
	}
	if _, queued := k.conn.Buffered(); queued > 2*k.messageLimit() && k.isBehind() {
		k.close(closeTryAgain, "slow consumer")
		return
	}
	if k.conn.Send(message) != nil {
		k.close(closeTryAgain, "slow consumer")
	}
	if len(message) >= smallWork {
		k.service.outgoing.Add(int64(len(message)))
	}
	k.spoke.Store(time.Now().Unix())
}

// isBehind tells a slow reader from one that is taking a single document of excessive size.
func (k *socket) isBehind() bool {
	const ofOneSync = 8
	messages, _ := k.conn.Buffered()
	return messages > ofOneSync
}

// Closed implements [hub.Handler]. The last edits of a page that was closed are still stored.
func (k *socket) Closed(*hub.Conn, hub.Reason) {
	s := k.service
	k.readInbox()
	for _, m := range k.allMembers() {
		m.leave()
	}
	k.mu.Lock()
	k.closed = true
	k.setIncompleteLocked(0)
	k.mu.Unlock()
	for _, st := range k.allStandbys() {
		st.end()
	}
	s.mu.Lock()
	delete(s.sockets, k)
	s.mu.Unlock()
	s.stats.sockets.Add(-1)
}

func (k *socket) sweep(now time.Time) {
	var addresses []string
	for _, m := range k.allMembers() {
		m.sweep(now)
		addresses = append(addresses, m.address)
	}
	for _, st := range k.allStandbys() {
		st.sweep(now)
		addresses = append(addresses, st.address)
	}
	if len(addresses) > 0 && now.Sub(time.Unix(k.spoke.Load(), 0)) >= keepalive {
		k.send(addresses[0], cursorMessage(nil))
	}
	k.mu.Lock()
	if len(addresses) > 0 || k.emptySince.IsZero() {
		k.emptySince = now
	}
	idle := now.Sub(k.emptySince) > emptyFor
	k.mu.Unlock()
	if idle {
		k.close(closeIdle, "no document is open")
	}
}
