package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/tidewire/tidewire/internal/node/asking"
)

// While the engine is down for all nodes, nobody can confirm an order, and live queries should go
// on. While it is unreachable from some nodes only, those must deliver nothing. A node that fails
// to read the control log tells the two apart by asking every node that it knows. Its round passes
// if each of them fails too, has read back every order that it gave, and stands at the same
// position. An order that one of them confirmed before the round is then applied here.
//
// Absent nodes are asked too, because they may have reached the engine again. Most are dead, so a
// refused connection counts as agreement. Silence never does, however long it lasts.
//
// A node that joined after all of these lost the engine is not known, and so is not asked.

// outageHeader carries a node's outage position in its response to GET /healthz.
const outageHeader = "Tidewire-Control-Position"

// outagePosition returns where this node stands in a control log that it cannot read. It is empty
// if the node can read the log, or knows of a reason why the log may be longer.
func (c *Cluster) outagePosition() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failedAt.Epoch == "" || c.read < c.unread || c.nodes[c.name] == nil {
		return ""
	}
	return fmt.Sprintf("%d %s", c.failedAt.Offset, c.failedAt.Epoch)
}

// AnswerPeer adds to the response of a health check what another node needs to know during an
// outage of the engine.
func (c *Cluster) AnswerPeer(w http.ResponseWriter, r *http.Request) {
	if c.Asked(r) {
		c.Barrier.Request() // An idle node finds out only now that it cannot read the log.
		w.Header().Set(outageHeader, c.outagePosition())
	}
}

// outageIsShared reports whether no known node can have confirmed an order that this one lacks.
func (c *Cluster) outageIsShared(ctx context.Context) bool {
	absent := c.Absent() // A node that returns after this line is asked twice.
	nodes := c.Nodes()   // A node that leaves after this line is either asked or makes mine empty.
	mine := c.outagePosition()
	if mine == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, asking.UsualTimeout)
	defer cancel()
	var differs atomic.Bool
	var asking sync.WaitGroup
	me := c.Name()
	for _, n := range nodes {
		if n.Name == me {
			continue
		}
		asking.Go(func() {
			if theirs, err := c.outagePositionOf(ctx, n); err != nil || theirs != mine {
				differs.Store(true)
				cancel()
			}
		})
	}
	for _, n := range absent {
		asking.Go(func() {
			if c.absentMayBeAhead(ctx, n, mine) {
				differs.Store(true)
				cancel()
			}
		})
	}
	asking.Wait()
	return !differs.Load()
}

// absentMayBeAhead reports whether an absent node may have confirmed an order behind a position.
func (c *Cluster) absentMayBeAhead(ctx context.Context, n Node, mine string) bool {
	theirs, err := c.outagePositionOf(ctx, n)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return false
	case err != nil:
		return true
	}
	// It has lost the engine earlier than this node, so it may well have read less.
	myOffset, myEpoch := parseOutagePosition(mine)
	offset, epoch := parseOutagePosition(theirs)
	return epoch != myEpoch || offset > myOffset
}

// parseOutagePosition returns an empty epoch for a text that is no position.
func parseOutagePosition(text string) (offset uint64, epoch string) {
	number, epoch, _ := strings.Cut(text, " ")
	offset, err := strconv.ParseUint(number, 10, 64)
	if err != nil {
		return 0, ""
	}
	return offset, epoch
}

var errNoPeer = errors.New("cluster: the address does not lead to another node")

// outagePositionOf asks another node. The error means that no node has answered.
func (c *Cluster) outagePositionOf(ctx context.Context, n Node) (string, error) {
	if n.Address == "" || n.Address == c.Address {
		return "", errNoPeer
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, n.Address+"/healthz", nil)
	if err != nil {
		return "", err
	}
	r.Header.Set(forwarded, "asked")
	r.Close = true
	answer, err := c.http.Do(r)
	if err != nil {
		return "", err
	}
	_ = answer.Body.Close() // Only the header matters.
	if len(answer.Header.Values(outageHeader)) == 0 {
		return "", errNoPeer
	}
	return answer.Header.Get(outageHeader), nil
}
