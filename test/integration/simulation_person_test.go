package integration_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/coder/websocket"

	"github.com/tidewire/tidewire/internal/testenv"
	"github.com/tidewire/tidewire/stream"
	"github.com/tidewire/tidewire/wire"
)

// person is a client that goes to another node when it loses its connection. It compares what it
// sees with the record of the engine.
type person struct {
	w     *world
	actor string
	rnd   *rand.Rand
	leave context.CancelFunc

	mu   sync.Mutex // guards below
	conn *websocket.Conn
	node *place
	at   stream.Position // in the channel with history; without an epoch before it is known
	// The place in the record of the other channel's next message. If it is negative, any from
	// least to most may come.
	next, least, most int
	sent              int
	wait              *wire.Command // the publication that has no answer
}

func (w *world) come() {
	ctx, leave := context.WithCancel(context.Background())
	n := len(w.people)
	p := &person{w: w, actor: fmt.Sprint("p", n), rnd: testenv.NewRand(w.seed, uint64(n)), leave: leave}
	w.people = append(w.people, p)
	w.ended.Go(func() {
		for ctx.Err() == nil {
			pause(ctx, p.rnd, 500*time.Millisecond)
			p.visit(ctx, w.some(p.rnd))
		}
	})
	rnd := testenv.NewRand(w.seed, uint64(1000+n))
	w.ended.Go(func() {
		for ctx.Err() == nil {
			pause(ctx, rnd, 2*time.Second)
			p.publish(ctx, []string{loggedChannel, liveChannel}[rnd.IntN(2)])
		}
	})
}

func pause(ctx context.Context, r *rand.Rand, most time.Duration) {
	select {
	case <-time.After(time.Duration(r.Int64N(int64(most)))):
	case <-ctx.Done():
	}
}

func (p *person) fail(format string, args ...any) {
	p.w.t.Errorf("seed %d: %s: %s", p.w.seed, p.actor, fmt.Sprintf(format, args...))
}

func (p *person) say(ctx context.Context, conn *websocket.Conn, frame any) {
	data, err := json.Marshal(frame)
	if err != nil {
		p.fail("%v", err)
	}
	writeOrClose(ctx, conn, data)
}

// writeOrClose leaves a failure to the reader. Once ctx has ended, a write can fail while the next
// succeeds, so an open connection could send a subscription without its hello.
func writeOrClose(ctx context.Context, conn *websocket.Conn, text []byte) {
	if err := conn.Write(ctx, websocket.MessageText, text); err != nil && ctx.Err() != nil {
		_ = conn.CloseNow()
	}
}

// visit connects to a node and stays until the connection ends.
func (p *person) visit(ctx context.Context, n *place) {
	dialing, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	conn, _, err := websocket.Dial(dialing, "ws://node/v1/socket", &websocket.DialOptions{
		HTTPClient:   &http.Client{Transport: &http.Transport{DialContext: n.door.dial, DisableKeepAlives: true}},
		HTTPHeader:   http.Header{"Authorization": {"Bearer ok-" + p.actor}},
		Subprotocols: []string{wire.Subprotocol},
	})
	if err != nil {
		return
	}
	p.w.log.Debug("connected", "actor", p.actor, "node", n.name)
	defer p.w.log.Debug("not connected", "actor", p.actor, "node", n.name)
	p.say(ctx, conn, map[string]any{"type": "hello", "protocol": 1, "client": "the secret of " + p.actor})
	p.mu.Lock()
	p.conn, p.node = conn, n
	at := p.at
	p.mu.Unlock()
	logged := map[string]any{"type": "subscribe", "sid": "k", "channel": loggedChannel}
	if at.Epoch != "" {
		logged["since"] = map[string]any{"offset": at.Offset, "epoch": at.Epoch}
	}
	live := map[string]any{"type": "subscribe", "sid": "o", "channel": liveChannel, "presence": map[string]any{"data": 1}}
	p.say(ctx, conn, logged)
	p.say(ctx, conn, live)
	for {
		_, data, err := conn.Read(ctx)
		if err != nil {
			break
		}
		var m message
		if err := json.Unmarshal(data, &m); err != nil {
			p.fail("%v", err)
		}
		switch {
		case m.Type == "refused" && m.Re == "publish" && p.actor == mute:
			p.mu.Lock()
			p.wait = nil
			p.mu.Unlock()
		case m.Type == "refused" && m.RetryAfterMs == 0:
			p.fail("refused for good: %s", data)
		case m.Type == "refused" && m.Re == "subscribe":
			again := map[string]any{"k": logged, "o": live}[m.SID]
			time.AfterFunc(300*time.Millisecond, func() { p.say(ctx, conn, again) })
		case m.Type == "reconnect": // after a delay of its own, as the server's is not of the seed
			time.AfterFunc(time.Duration(p.rnd.IntN(900))*time.Millisecond, func() { _ = conn.Close(4004, "") })
		default:
			p.take(m)
		}
	}
	if ctx.Err() != nil {
		_ = conn.Close(1000, "")
	}
	_ = conn.CloseNow()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conn = nil
}

// take compares a message with the record.
func (p *person) take(m message) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.w.truth[m.Channel]
	from, barred := p.w.barred[p.actor]
	if barred && m.Type == "message" && m.Channel == liveChannel && !slices.Contains(r.all[:from], string(m.Data)) {
		p.fail("got %s, which was published after its ban", m.Data)
	}
	switch {
	case m.Type == "subscribed" && m.SID == "k":
		now := stream.Position{Offset: *m.Offset, Epoch: m.Epoch}
		if m.Recovered == nil && p.at.Epoch != "" || m.Recovered != nil && *m.Recovered && now != p.at {
			p.fail("was at %v, and goes on at %v without being told: %+v", p.at, now, m)
		}
		p.at = now
	case m.Type == "subscribed": // a node that is behind may have some that came elsewhere
		p.next, p.least = 0, 0
		p.anyLocked(len(r.all))
	case m.Type == "skipped" && m.Channel == liveChannel && m.Count > 0 && p.next >= 0:
		p.next += int(m.Count)
	case m.Type == "skipped" && m.Channel == liveChannel:
		p.anyLocked(len(r.all))
	case m.Type == "message" && m.Channel == loggedChannel:
		p.at.Offset++
		if all := r.since(p.at.Epoch); *m.Offset != p.at.Offset || int(p.at.Offset) > len(all) || all[p.at.Offset-1] != string(m.Data) {
			p.fail("got %s at %d, want what is at %v", m.Data, *m.Offset, p.at)
			p.at.Offset = *m.Offset
		}
	case m.Type == "message" && p.next < 0:
		possible := r.all[p.least:min(p.most+1, len(r.all))]
		first := slices.Index(possible, string(m.Data))
		switch {
		case first < 0:
			p.fail("got %s, want one of %v", m.Data, possible)
		case slices.Contains(possible[first+1:], string(m.Data)): // published again, as the engine had lost it
			p.least, p.most = p.least+first+1, p.most+1
		default:
			p.next = p.least + first + 1
		}
	case m.Type == "message":
		if p.next >= len(r.all) || r.all[p.next] != string(m.Data) {
			p.fail("got %s, want the message %d, which is %v", m.Data, p.next, r.all[min(p.next, len(r.all)):min(p.next+1, len(r.all))])
		}
		p.next++
	case m.Type == "published" && p.wait != nil && p.wait.ID == m.ID:
		data, there := string(p.wait.Data), false
		if m.Offset != nil {
			all := r.since(m.Epoch)
			there = int(*m.Offset) <= len(all) && all[*m.Offset-1] == data
		} else {
			there = slices.Contains(p.w.truth[p.wait.Channel].all, data)
		}
		if !there {
			p.fail("%s was answered with %+v, and is not there", data, m)
		}
		p.wait = nil
	}
}

// anyLocked is called when a later message of the channel without history may be the next.
func (p *person) anyLocked(most int) {
	p.least, p.next, p.most = max(p.least, p.next), -1, most
}

// publish publishes something, or again what has had no answer.
func (p *person) publish(ctx context.Context, channel string) {
	p.w.mu.Lock()
	quiet := p.w.quiet
	p.w.mu.Unlock()
	p.mu.Lock()
	if p.wait == nil && !quiet {
		p.sent++
		p.wait = &wire.Command{ID: fmt.Sprint(p.sent), Channel: channel, Data: fmt.Appendf(nil, `"%s %d"`, p.actor, p.sent)}
	}
	c, conn := p.wait, p.conn
	p.mu.Unlock()
	if c != nil && conn != nil {
		p.say(ctx, conn, map[string]any{"type": "publish", "channel": c.Channel, "id": c.ID, "data": c.Data})
	}
}
