package relations_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/tidewire/tidewire/internal/db/row"
	tidewire "github.com/tidewire/tidewire/internal/node"
)

func processCPU() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// One message of about 270 bytes joins 1,000 included ones, for members who share the result behind
// their gates. The CPU time includes the write and clients that only read. Run with -benchtime=50x.
func BenchmarkIncludedMessage(b *testing.B) {
	for _, c := range []struct {
		name, accepts string
		viewers       int
	}{{"plain", "", 1}, {"edits", acceptsAll, 1}, {"edits", acceptsAll, 200}} {
		b.Run(fmt.Sprintf("%s/%d", c.name, c.viewers), func(b *testing.B) {
			db, n := startChat(b, 1000, 200, tidewire.Limits{})
			var viewers []*rawClient
			for i := range c.viewers {
				db.exec(fmt.Sprintf("INSERT INTO seats VALUES ('%d', 1)", i))
				viewer := n.subscribe(fmt.Sprint(i), "chat", inChat+c.accepts)
				viewer.want("subscribed")
				viewer.want("snapshot")
				viewers = append(viewers, viewer)
			}
			bytes, cpu := n.bytes.Load(), processCPU()
			for b.Loop() {
				addMessages(db, 1, 200)
				for _, viewer := range viewers {
					_, _, err := viewer.conn.Read(b.Context())
					check(b, err)
				}
			}
			b.ReportMetric(float64(n.bytes.Load()-bytes)/float64(b.N*c.viewers), "bytes/viewer")
			b.ReportMetric((processCPU()-cpu).Seconds()*1000/float64(b.N), "cpu-ms/op")
		})
	}
}

// The checksum of a row with 1,000 included messages, which server and Go client compute for each
// change.
func BenchmarkNestedChecksum(b *testing.B) {
	_, n := startChat(b, 1000, 200, tidewire.Limits{})
	chat := follow(n, "ann", "chat", chatOne).Rows()[0]
	b.SetBytes(int64(len(chat)))
	b.ReportAllocs()
	for b.Loop() {
		row.Checksum(row.CanonicalRow(chat))
	}
}

// A window of 1,600 rows slides by 800. The CPU time includes the Go client. Run with
// -benchtime=20x.
func BenchmarkScrollStep(b *testing.B) {
	_, n := startChat(b, 40_000, 200, tidewire.Limits{})
	p := openPages(n)
	for range 5 {
		scroll(b, p, p.LoadMore)
	}
	rowsRead := func() float64 {
		for _, family := range must(n.Metrics().Gather()) {
			if family.GetName() == "tidewire_live_rows_read_total" {
				return family.GetMetric()[0].GetCounter().GetValue()
			}
		}
		return 0
	}
	bytes, cpu, rows, newBytes := n.bytes.Load(), processCPU(), rowsRead(), 0
	for b.Loop() {
		newBytes += scroll(b, p, p.LoadMore)
	}
	b.ReportMetric(float64(n.bytes.Load()-bytes)/float64(newBytes), "sent/new")
	b.ReportMetric((rowsRead()-rows)/float64(b.N), "rows-read/op")
	b.ReportMetric((processCPU()-cpu).Seconds()*1000/float64(b.N), "cpu-ms/op")
}
