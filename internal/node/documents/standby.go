package documents

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/tidewire/tidewire/internal/node/access"
	"github.com/tidewire/tidewire/internal/node/clients"
	"github.com/tidewire/tidewire/internal/node/rowguard"
)

// standby is an address of a Hocuspocus socket whose document a guard has denied, or is unreadable.
// It gets nothing of the document. When that may have changed, the client is told to open the
// address again, and everything is decided anew then.
type standby struct {
	socket  *socket
	address string
	grant   *access.Grant
	aliases []alias
	// read follows the row guards. It is empty if an ordinary guard has denied, which is then asked
	// at intervals.
	read holds
	// askAt is when that is next due. It is owned by the service's sweep.
	askAt time.Time
	// unreadable is the row that keeps the document from opening. It is nil after a denial.
	unreadable *storedRow
}

// standBy keeps the address of a member that has been denied, unless the socket has too many.
func (m *member) standBy(aliases []alias, denial error) {
	k := m.socket
	s := k.service
	if !k.isHocuspocus() || !access.Denied(denial) || len(aliases) == 0 {
		return
	}
	st := &standby{socket: k, address: m.address, grant: m.grant(), aliases: aliases, askAt: time.Now().Add(s.cfg.ReauthorizeInterval)}
	if rowguard.Denied(denial) {
		request := rowguard.Request{Actor: st.grant.Actor, Action: access.Subscribe, Client: clients.Share(m.actor, k.address)}
		var err error
		st.read, err = s.openHolds(s.ctx, aliases, request)
		if err != nil {
			st.read.release()
			return
		}
	}
	if !k.addStandby(st) {
		st.read.release()
		return
	}
	if len(st.read) > 0 {
		st.read.watch(rowguard.WatcherFunc(func() { k.conn.Must(laneAccess, st.review) }))
		st.review()
	}
}

func (k *socket) addStandby(st *standby) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	taken := k.members[st.address] != nil || k.standbys[st.address] != nil
	if k.closed || taken || len(k.standbys) >= documentsPerSocket {
		return false
	}
	if k.standbys == nil {
		k.standbys = map[string]*standby{}
	}
	k.standbys[st.address] = st
	return true
}

func (k *socket) allStandbys() []*standby {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Collect(maps.Values(k.standbys))
}

func (k *socket) wakeStandbys() {
	for _, st := range k.allStandbys() {
		st.wake()
	}
}

func (k *socket) endStandby(address string) {
	k.mu.Lock()
	st := k.standbys[address]
	k.mu.Unlock()
	if st != nil {
		st.end()
	}
}

// end reports false if the standby has ended before.
func (st *standby) end() bool {
	k := st.socket
	k.mu.Lock()
	waiting := k.standbys[st.address] == st
	if waiting {
		delete(k.standbys, st.address)
	}
	k.mu.Unlock()
	st.read.release()
	k.service.repairs.remove(st)
	return waiting
}

func (st *standby) wake() {
	if st.end() {
		st.socket.interrupt(st.address, closeResend, "access may have been granted")
	}
}

func (st *standby) review() {
	if answer := st.read.answer(); answer == nil || isFailure(answer) {
		st.wake()
	}
}

func (st *standby) sweep(now time.Time) {
	s := st.socket.service
	if st.grant.Expired(now) || clients.IsRevoked(st.grant) { // The next credential may be allowed.
		st.wake()
	} else if len(st.read) == 0 && st.unreadable == nil && now.After(st.askAt) {
		st.askAt = now.Add(s.cfg.ReauthorizeInterval)
		st.socket.conn.Go(laneAccess, func() { st.askGuards(access.Again(s.ctx)) })
	}
}

func (st *standby) askGuards(ctx context.Context) {
	if st.socket.service.askAll(ctx, st.grant.Actor, st.aliases, access.Subscribe) == nil {
		st.wake()
	}
}
