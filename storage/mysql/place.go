package mysql

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/db/feed"
)

// place is a position in one server's log: the number of a file, and then an offset in it. It is
// also the ID of the transaction that ends there.
type place uint64

const offsetBits = 40

func placeOf(file string, offset uint64) place {
	number, _ := strconv.ParseUint(file[strings.LastIndex(file, ".")+1:], 10, 64) // The server numbers its files.
	return place(number<<offsetBits | offset)
}

// parsePlace takes the texts in which the server shows a position.
func parsePlace(file, offset string) place {
	n, _ := strconv.ParseUint(offset, 10, 64) // The server shows a number.
	return placeOf(file, n)
}

func (p place) offset() uint64 { return uint64(p) & (1<<offsetBits - 1) }

// withOffset returns another place in the same file.
func (p place) withOffset(offset uint32) place { return p - place(p.offset()) + place(offset) }

// position is the same on all nodes. A reset leads to an earlier one if another server has taken
// over.
func (p place) position() feed.Position { return feed.Position(fmt.Sprintf("%016x", uint64(p))) }

// logEnd is the end of a server's log at one time.
type logEnd struct {
	server string // see [server.identitySQL]
	file   string
	at     place
}

// earlier returns the end that the log had when it ended at a place.
func (e logEnd) earlier(at place) logEnd {
	base := e.file[:strings.LastIndex(e.file, ".")]
	return logEnd{server: e.server, file: fmt.Sprintf("%s.%06d", base, at>>offsetBits), at: at}
}

var errNoLog = errors.New("mysql: the server keeps no binary log")

// readLogEnd runs some statements that return no rows, and then reads the end of the log, in one
// round trip. before is empty, or ends with a semicolon.
func (d *Database) readLogEnd(ctx context.Context, db querier, before string) (logEnd, error) {
	rows, err := texts(ctx, db, before+d.server.Load().logEndSQL())
	if err != nil {
		return logEnd{}, err
	}
	return parseLogEnd(rows)
}

func (s *server) logEndSQL() string { return s.statusSQL() + "; SELECT " + s.identitySQL() }

// parseLogEnd takes the rows of [server.logEndSQL].
func parseLogEnd(rows [][]string) (logEnd, error) {
	if len(rows) != 2 {
		return logEnd{}, errNoLog
	}
	return logEnd{server: rows[1][0], file: rows[0][0], at: parsePlace(rows[0][0], rows[0][1])}, nil
}
