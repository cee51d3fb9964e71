package session

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/tidewire/tidewire/wire"
)

// Many clients have commands that wait, as large as they may be. There is room for another client.
//
// Shows S06.
func TestCommandsThatWaitLeaveRoomToOthers(t *testing.T) {
	t.Parallel()
	sv := &Server{}
	for range 70 {
		s := &Session{server: sv}
		for _, size := range []int{200 << 10, 5 << 10} {
			for range 20 {
				_, _ = s.begin(wire.Command{Data: make(json.RawMessage, size)})
			}
		}
	}
	if n := sv.progress.bytes.Load(); n < serverInProgress/10*9 || n > serverInProgress {
		t.Errorf("%d bytes are in progress, want nearly %d", n, serverInProgress)
	}
	if _, ok := (&Session{server: sv}).begin(wire.Command{Data: make(json.RawMessage, 20<<10)}); !ok {
		t.Error("another client has no room for 20 KiB")
	}
}

// A member that the command does not need takes memory too.
//
// Shows S06.
func TestEveryMemberOfACommandCounts(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 200<<10)
	quoted := json.RawMessage(strconv.Quote(long))
	for name, c := range map[string]wire.Command{
		"type": {Type: long}, "client": {Client: long}, "build": {Build: long}, "sid": {SID: long}, "channel": {Channel: long},
		"id": {ID: long}, "data": {Data: quoted}, "key": {Key: long}, "token": {Token: long}, "query": {Query: long},
		"input": {Input: quoted}, "tab": {Tab: long}, "since.epoch": {Since: &wire.Since{Epoch: long}},
		"since.sum": {Since: &wire.Since{Sum: long}}, "presence.data": {Presence: &wire.PresenceWish{Data: quoted}},
	} {
		s := &Session{server: &Server{}}
		if _, ok := s.begin(c); !ok {
			t.Errorf("%s: the first is refused", name)
		}
		if n := s.progress.bytes.Load(); n < int64(len(long)) {
			t.Errorf("%s: %d bytes are in progress, want at least %d", name, n, len(long))
		}
	}
}
