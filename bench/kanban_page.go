package main

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/gorilla/websocket"
)

// issuedTicket is the response to POST /v1/tickets.
type issuedTicket struct {
	Ticket string
	Whole  []string
}

// ticketOf registers a statement as a backend does. No write may run beside its read.
func (s *syncServer) ticketOf(ctx context.Context, st statement) (issued issuedTicket, err error) {
	if *databaseKind != "postgres" {
		st.sql = numberedParameter.ReplaceAllString(st.sql, "?")
	}
	statements := []record{{"sql": st.sql, "params": st.args}}
	body, err := json.Marshal(record{"age_ms": 0, "statements": statements})
	if err != nil {
		return issued, err
	}
	url := "http://" + s.addr + "/v1/tickets"
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return issued, err
	}
	request.Header.Set("Authorization", "Bearer bench-backend-key-of-at-least-32-bytes")
	// While no signalled page returns, half a worker then gets 100 signals a second.
	request.Header.Set("Tidewire-Took-Ms", "5")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return issued, err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return issued, fmt.Errorf("%s: %s", url, response.Status)
	}
	err = json.NewDecoder(response.Body).Decode(&issued)
	return issued, err
}

// awaitFollowed returns when some tables have joined the feed, which their first tickets cause.
func (s *syncServer) awaitFollowed(ctx context.Context, tables ...string) error {
	for _, table := range tables {
		err := until(ctx, "following "+table, patience, func() bool {
			time.Sleep(20 * time.Millisecond)
			issued, err := s.ticketOf(ctx, sqlOf("SELECT * FROM "+table))
			return err == nil && len(issued.Whole) == 1
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// ticketPage is a connection that subscribes with tickets. One goroutine uses it.
type ticketPage struct {
	*trial
	issuer    *syncServer // of its tickets
	socket    *socket
	sids      int
	signalled map[string]bool
	after     string // the time of the last signal, which a page passes on with its next ticket
}

func (t *trial) openPage(ctx context.Context, user int) (*ticketPage, error) {
	url, subprotocols, say := t.server.connect(t.server.addr, subscription{user: user})
	conn, _, err := (&websocket.Dialer{Subprotocols: subprotocols}).DialContext(ctx, url, nil)
	if err != nil {
		return nil, err
	}
	p := &ticketPage{trial: t, issuer: t.server, socket: &socket{conn: conn}, signalled: map[string]bool{}}
	return p, p.socket.send(say[0])
}

func (p *ticketPage) close() { _ = p.socket.conn.Close() }

func (p *ticketPage) subscribe(ticket string) (sid string, err error) {
	p.sids++
	sid = fmt.Sprint(p.sids)
	return sid, p.socket.send(fmt.Sprintf(`{"type":"subscribe","sid":%q,"ticket":%q,"after":%q}`, sid, ticket, p.after))
}

// watch subscribes to a read that begins now.
func (p *ticketPage) watch(ctx context.Context, st statement) (sid string, err error) {
	issued, err := p.issuer.ticketOf(ctx, st)
	if err != nil {
		return "", err
	}
	return p.subscribe(issued.Ticket)
}

// await reads frames until a subscription has been signalled.
func (p *ticketPage) await(sid string) error {
	if err := p.socket.conn.SetReadDeadline(time.Now().Add(patience)); err != nil {
		return err
	}
	for !p.signalled[sid] {
		var frame struct{ Type, SID, Code, At string }
		if err := p.socket.conn.ReadJSON(&frame); err != nil {
			return err
		}
		if frame.Code != "" {
			return fmt.Errorf("the page got %s", frame.Code)
		}
		p.signalled[frame.SID] = frame.Type == "changed"
		p.after = cmp.Or(frame.At, p.after)
	}
	return nil
}

// settle returns when the page has the signals of all earlier commits. The feed delivers a new mark
// after those commits, and the signal for an unreadable ticket is sent after all of theirs.
func (p *ticketPage) settle(ctx context.Context) error {
	id := p.sids
	marked, err := p.watch(ctx, sqlOf("SELECT id FROM mark WHERE id = $1", id))
	if err != nil {
		return err
	}
	if err := p.db.commit(ctx, sqlOf("INSERT INTO mark VALUES ($1)", id)); err != nil {
		return err
	}
	if err := p.await(marked); err != nil {
		return err
	}
	last, err := p.subscribe("none")
	if err != nil {
		return err
	}
	return p.await(last)
}
