package write

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
)

const (
	newUUID  = "new.uuid"
	newUUID7 = "new.uuid7"
)

func isNew(name string) bool { return name == newUUID || name == newUUID7 }

// makeUUID returns an RFC 9562 UUID as the JSON for a value of a kind: 16 bytes, or else text.
func makeUUID(name string, kind row.Kind, at time.Time) json.RawMessage {
	u, version := make([]byte, 16), byte(0x40)
	_, _ = rand.Read(u) // never fails
	if name == newUUID7 {
		// The fraction of the millisecond keeps consecutive writes in order.
		fraction := uint64(at.Nanosecond()%1e6) << 12 / 1e6
		binary.BigEndian.PutUint64(u, uint64(at.UnixMilli())<<16|fraction)
		version = 0x70
	}
	u[6], u[8] = u[6]&0x0f|version, u[8]&0x3f|0x80
	if kind == row.Bytes {
		return row.AppendJSON(nil, row.Type{Kind: row.Bytes}, row.BytesValue(u))
	}
	return fmt.Appendf(nil, `"%x-%x-%x-%x-%x"`, u[:4], u[4:6], u[6:8], u[8:10], u[10:])
}
