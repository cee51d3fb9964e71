package documents

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tidewire/tidewire/internal/base/backoff"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/db/sqltext"
	"github.com/tidewire/tidewire/stream"
)

const (
	// announceInterval is the least time between a node's notes about one document.
	announceInterval = 50 * time.Millisecond
	cursorsPerNote   = 16
)

// roomRetention keeps only what a node needs that has missed a push.
var roomRetention = stream.Retention{Count: 64, Age: time.Minute}

// room shares a document's cursors with the other nodes of a cluster, through a log that nobody
// replays. A lost note is repaired when the client renews its state.
type room struct {
	log string

	mu         sync.Mutex // guards below; taken before the document's mu
	id         string     // tells this node's notes from those of others
	stop       func()     // ends the watch; nil until it has begun
	asks       bool       // the next note asks for all cursors
	due        bool       // there may be something to announce
	announcing bool
	left       bool
}

// note is an entry of a room's log.
type note struct {
	From string `json:"from"`
	// Asks means that the document was just opened there, and needs the cursors of all nodes.
	Asks    bool     `json:"asks,omitempty"`
	Cursors []cursor `json:"cursors,omitempty"`
}

// roomLog names the log of a document. The number is the version of [note].
func roomLog(table row.Name, key []row.Value) string {
	sum := sha256.Sum256([]byte(sqltext.QuoteTable(table) + keyText(key)))
	return "cursors/1/" + hex.EncodeToString(sum[:16])
}

// roomKey adds the entity's table to a key if the table of updates serves several entities, whose
// rows can have equal keys.
func (s *Service) roomKey(d *declaration, l *layout, key []row.Value) []row.Value {
	if !slices.ContainsFunc(s.sharersOf(d), func(o *declaration) bool { return o.Row.Entity != d.Row.Entity }) {
		return key
	}
	return append(slices.Clone(key), row.TextValue(sqltext.QuoteTable(l.Entity.Name)))
}

func (d *document) enterRoom() {
	if d.service.cfg.Shared == nil {
		return
	}
	d.room.mu.Lock()
	d.room.id = rand.Text()
	d.room.mu.Unlock()
	d.announce()
}

func (d *document) leaveRoom() {
	d.room.mu.Lock()
	d.room.left = true
	d.room.mu.Unlock()
	d.announce()
}

// announce has the changed cursors sent to the other nodes. It does not block.
func (d *document) announce() {
	if d.service.cfg.Shared == nil {
		return
	}
	r := &d.room
	r.mu.Lock()
	defer r.mu.Unlock()
	r.due = true
	if !r.announcing {
		r.announcing = true
		d.service.spawn(d.runAnnouncements)
	}
}

func (d *document) runAnnouncements() {
	r := &d.room
	for {
		r.mu.Lock()
		due, left, stop := r.due, r.left, r.stop
		r.due = false
		r.announcing = due
		if !due && left {
			r.stop = nil
		}
		r.mu.Unlock()
		if !due {
			if left && stop != nil {
				stop()
			}
			return
		}
		if stop == nil && !left {
			d.watchRoom()
		}
		if err := d.sendNotes(); err != nil {
			d.service.log.Warn("cursors could not be sent to the other nodes", fmt.Sprint(err))
		}
		backoff.Sleep(d.service.ctx, announceInterval)
	}
}

// watchRoom is tried again with the next announcement if it fails.
func (d *document) watchRoom() {
	stop, err := d.service.cfg.Shared.Watch(d.room.log, d.hearNote)
	if err != nil {
		d.service.log.Warn("the cursors of other nodes could not be followed", fmt.Sprint(err))
		return
	}
	d.room.mu.Lock()
	defer d.room.mu.Unlock()
	d.room.stop = stop
	d.room.asks = true
}

func (d *document) sendNotes() error {
	s, r := d.service, &d.room
	r.mu.Lock()
	n := note{From: r.id, Asks: r.asks}
	r.asks = false
	r.mu.Unlock()
	d.mu.Lock()
	changed := d.cursors.take(d.cursors.unannounced)
	d.mu.Unlock()
	chunks := slices.Collect(slices.Chunk(changed, cursorsPerNote))
	if len(chunks) == 0 && n.Asks {
		chunks = append(chunks, nil)
	}
	ctx, cancel := context.WithTimeout(s.ctx, s.cfg.Timeout)
	defer cancel()
	for _, chunk := range chunks {
		n.Cursors = chunk
		data, err := json.Marshal(n)
		if err != nil {
			return err
		}
		if _, err := s.cfg.Shared.Append(ctx, r.log, data, stream.AppendOptions{Retain: roomRetention}); err != nil {
			return err
		}
		n.Asks = false
	}
	return nil
}

func (d *document) hearNote(_ string, e stream.Entry) {
	d.room.mu.Lock()
	own := d.room.id
	d.room.mu.Unlock()
	var n note
	if json.Unmarshal(e.Data, &n) != nil || n.From == own {
		return
	}
	now := time.Now()
	moved := false
	d.mu.Lock()
	for _, c := range n.Cursors {
		if d.cursors.hear(c, now) {
			moved = true
		}
	}
	for client, c := range d.cursors.byClient {
		if n.Asks && c.owner != nil {
			d.cursors.unannounced[client] = true
		}
	}
	d.chargeLocked()
	d.mu.Unlock()
	if moved {
		d.cursorsMoved()
	}
	if n.Asks {
		d.announce()
	}
}
