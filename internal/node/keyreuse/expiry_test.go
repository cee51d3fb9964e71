package keyreuse

import (
	"strconv"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/base/logs"
	"github.com/tidewire/tidewire/stream"
)

func TestRecordsOfDeletedDocumentsAreBounded(t *testing.T) {
	t.Parallel()
	store := stream.NewMemory(stream.MemoryOptions{})
	keeper := &Keeper{Store: store, Database: struct{ DatabaseKeeper }{}}
	for i := range maxSpares + 100 {
		r := &revision{keeper: keeper, id: rowID{"document page.{}", strconv.Itoa(i)}}
		if err := r.saveInStore(t.Context(), nil, owner{DeletedAt: time.Now()}); err != nil {
			t.Fatal(err)
		}
	}
	if got := len(store.Names(logs.RecordPrefix)); got != maxSpares+1 {
		t.Errorf("%d logs are left, want %d records and their queue", got, maxSpares)
	}
}
