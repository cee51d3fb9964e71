package write

import (
	"encoding/json"
	"fmt"
	"uuid"

	"github.com/tidewire/tidewire/internal/db/row"
)

const (
	newUUID  = "new.uuid"
	newUUID7 = "new.uuid7"
)

func isNew(name string) bool { return name == newUUID || name == newUUID7 }

// makeUUID returns an RFC 9562 UUID as the JSON for a value of a kind: 16 bytes, or else text.
func makeUUID(name string, kind row.Kind) json.RawMessage {
	u := uuid.NewV4()
	if name == newUUID7 {
		u = uuid.NewV7()
	}
	if kind == row.Bytes {
		return row.AppendJSON(nil, row.Type{Kind: row.Bytes}, row.BytesValue(u[:]))
	}
	return fmt.Appendf(nil, "%q", u)
}
