package documents

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/base/activity"
	"github.com/tidewire/tidewire/internal/base/rejection"
	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/node/documents/yupdate"
	"github.com/tidewire/tidewire/internal/write"
	"github.com/tidewire/tidewire/wire"
)

// A conditional edit names the state that its author has read. The content is compared outside the
// transaction, because merging a document takes long. The transaction then locks the document, and
// only confirms that it still has the rows that it had before the comparison.
//
// An edit may name the document's authors instead, which are its Yjs clients. It then tolerates the
// further edits of those who are typing, and fails only if somebody new has written.

const (
	stateHeader   = "Tidewire-State"
	ifStateHeader = "Tidewire-If-State"
	authorsHeader = "Tidewire-Authors"
	// authorsPrefix tells the value of authorsHeader from that of stateHeader.
	authorsPrefix = "authors-"
	// maxLateRows bounds the rows whose authors are read in the transaction.
	maxLateRows = 500
	// maxComparisons bounds how often one request compares the content.
	maxComparisons = 3
)

var (
	errRowsChanged  = errors.New("the rows of the document have changed")
	errStateChanged = &rejection.Advised{
		Err: wire.Errorf(wire.CodeConflict, "the document has changed since it was read"),
		Fix: "Read it again, and repeat the edit.",
	}
)

// condition is what a conditional edit expects of its document.
type condition struct {
	state string
	sizes map[row.Value]int64 // by the id of the row
}

// stateOf names the content of an encoded document.
func stateOf(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:16])
}

// authorsOf names the set of a document's authors.
func authorsOf(document *yupdate.Update) string {
	return authorsPrefix + stateOf(fmt.Append(nil, document.Clients()))
}

func (c *condition) namesAuthors() bool { return strings.HasPrefix(c.state, authorsPrefix) }

// holdsFor takes a document, and the same in its encoded form.
func (c *condition) holdsFor(document *yupdate.Update, data []byte) bool {
	if c.namesAuthors() {
		return c.state == authorsOf(document)
	}
	return c.state == stateOf(data)
}

// confirm returns errRowsChanged unless the condition, which has held for the document compared,
// still holds for the rows with these sizes.
func (c *condition) confirm(ctx context.Context, tx write.Tx, l *layout, sizes map[row.Value]int64, compared *yupdate.Update) error {
	if maps.Equal(sizes, c.sizes) {
		return nil
	}
	var late []row.Value
	for id, size := range sizes {
		if c.sizes[id] != size {
			late = append(late, id)
		}
	}
	if !c.namesAuthors() || len(late) == 0 || len(late) > maxLateRows {
		return errRowsChanged
	}
	rows, err := tx.Select(ctx, l.selectByID(late))
	if err != nil {
		return err
	}
	if len(rows) < len(late) { // A compaction has just moved their content.
		return errRowsChanged
	}
	isNew := func(client uint64) bool { return !compared.Has(client) }
	for _, r := range rows {
		update, err := yupdate.Parse([]byte(r[1].Text()))
		if err != nil || slices.ContainsFunc(update.Clients(), isNew) {
			return errRowsChanged
		}
	}
	return nil
}

func sizesByID(pairs []row.Row) map[row.Value]int64 {
	sizes := make(map[row.Value]int64, len(pairs))
	for _, pair := range pairs {
		sizes[pair[0]] = pair[1].Int()
	}
	return sizes
}

// edit stores an update, under the condition of the request if it has one.
func (v *visit) edit(ctx context.Context, update *yupdate.Update) (changed bool, err error) {
	if v.ifState == "" {
		return v.store(ctx, update, nil)
	}
	// Other rows need not be a conflict. They may come from a compaction, or from an earlier
	// attempt at this same request.
	for range maxComparisons {
		pairs, err := v.doc.service.read(ctx, v.layout.selectSizes(v.doc.key))
		if err != nil {
			return false, err
		}
		changed, err := v.store(ctx, update, &condition{state: v.ifState, sizes: sizesByID(pairs)})
		if !errors.Is(err, errRowsChanged) {
			return changed, err
		}
	}
	return false, errStateChanged
}

// insert commits a row. With a condition, it returns errRowsChanged unless that still holds.
func (v *visit) insert(ctx context.Context, r newRow, expected *condition, compared *yupdate.Update) (err error) {
	subject := activity.Subject{Kind: activity.DocumentSave, Name: v.doc.decl.Load().pattern, Actors: activity.Actor(r.actor)}
	ctx, op := v.doc.service.cfg.Activity.Begin(ctx, subject, activity.Database)
	defer func() { op.End(err) }()
	return v.doc.service.transact(ctx, func(tx write.Tx) error {
		if expected == nil {
			return v.layout.insert(ctx, tx, r)
		}
		if err := v.layout.lockDocument(ctx, tx, r.key); err != nil {
			return err
		}
		pairs, err := tx.Select(ctx, v.layout.selectSizes(r.key))
		if err != nil {
			return err
		}
		if err := expected.confirm(ctx, tx, v.layout, sizesByID(pairs), compared); err != nil {
			return err
		}
		return v.layout.insert(ctx, tx, r)
	})
}
