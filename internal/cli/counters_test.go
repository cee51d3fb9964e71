package cli

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// The reasons that several counters share.
const (
	ordinaryWork  = "it counts ordinary work"
	causedByUsers = "clients cause it, and are told"
)

// countersWithoutAlert says why a counter needs no alert. Every other counter must have one, so
// whoever adds a counter has to decide.
var countersWithoutAlert = map[string]string{
	"bytes_written":            ordinaryWork,
	"catch_ups":                "the subscriber loses nothing",
	"channel_frames_conflated": "the channel's policy asks for it",
	"channel_frames_dropped":   "the channel's policy allows it; too many close the connection, which TidewireSlowConsumers reports",
	"closed":                   "every connection ends; the close codes of failures have counters of their own",
	"connections_accepted":     ordinaryWork,
	"database_repeats":         "the work still succeeds, and TidewireDatabaseWaits reports waits that last",
	"dead_peers":               "phones and laptops lose their network all the time",
	"deliveries_queued":        ordinaryWork,
	"document_bytes":           ordinaryWork,
	"document_commits":         ordinaryWork,
	"document_compactions":     ordinaryWork,
	"document_denied":          causedByUsers,
	"document_rejected":        causedByUsers,
	"document_rows":            ordinaryWork,
	"durable_stream_appends":   ordinaryWork,
	"durable_stream_bytes":     ordinaryWork,
	"durable_streams_created":  ordinaryWork,
	"durable_streams_idle":     "the application's writer has stopped, and the readers are told",
	"encodings":                ordinaryWork,
	"endpoint_lookup_failures": "a large write causes one, and pages then refetch",
	"endpoint_lookups":         ordinaryWork,
	"endpoint_signals":         ordinaryWork,
	"endpoint_tickets":         ordinaryWork,
	"endpoint_wide_signals":    "every start and timer causes them, and a finding names a lasting cause",
	"frames_written":           ordinaryWork,
	"live_audits":              ordinaryWork,
	"live_candidates":          ordinaryWork,
	"live_changes":             ordinaryWork,
	"live_denied":              ordinaryWork,
	"live_evaluations":         ordinaryWork,
	"live_outages":             "TidewireQueriesStale reports an outage that lasts",
	"live_partial_rows":        "it is the normal case under the default replica identity",
	"live_patches":             ordinaryWork,
	"live_reads":               ordinaryWork,
	"live_resets":              "every start and migration causes one, and results are read again",
	"live_rows_read":           ordinaryWork,
	"live_selects":             ordinaryWork,
	"live_transactions":        ordinaryWork,
	"log_gaps":                 "the gap is repaired from the history, or TidewireHistoryFailing fires",
	"messages_received":        ordinaryWork,
	"mutations_done":           ordinaryWork,
	"mutations_refused":        causedByUsers,
	"mutations_repeated":       ordinaryWork,
	"object_cut":               causedByUsers,
	"object_publications":      ordinaryWork,
	"publications":             ordinaryWork,
	"refused":                  "clients cause most of it; the server's own failures have counters of their own",
	"replayed":                 ordinaryWork,
	"roster_frames":            ordinaryWork,
	"row_guard_probes":         ordinaryWork,
	"slow_acks":                causedByUsers,
	"slow_operations":          "a report may be slow by design, and TidewireDatabaseWaits fires if it delays others",
	"unrecovered":              "a client was away for longer than the history lasts, and is told",
	"webhook_delivered":        ordinaryWork,
	"webhook_failures":         "the request is retried, and TidewireWebhooksDelayed reports one that keeps failing",
	"writes":                   ordinaryWork,
}

// countersInSource finds the counters that a server does not always export: those of optional
// features, and those with labels.
func countersInSource(t *testing.T) (names []string) {
	literal := regexp.MustCompile(`"(tidewire_\w+_total)"`)
	err := filepath.WalkDir("../..", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", "js", "node_modules", "bench", "testdata"}, d.Name()):
			return filepath.SkipDir
		case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go"):
			for _, m := range literal.FindAllSubmatch(orPanic(os.ReadFile(path)), -1) {
				names = append(names, string(m[1]))
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// countersOfServer finds counters whatever their names are, and however those are put together.
func countersOfServer(t *testing.T) (names []string) {
	path, _ := sqliteFile(t, documentTables)
	_, metrics := get(t, serve(t, documentConfig("sqlite:"+path, "'page.{id}'"), nil).url+"/metrics")
	for _, m := range regexp.MustCompile(`(?m)^# TYPE (tidewire_\w+) counter$`).FindAllStringSubmatch(metrics, -1) {
		names = append(names, m[1])
	}
	return names
}

func TestEveryCounterHasAnAlertOrAReason(t *testing.T) {
	t.Parallel()
	var alerted []string
	for _, rule := range regexp.MustCompile(`(?m)^ *expr: .*`).FindAllString(string(orPanic(os.ReadFile("../../ops/alerts.yaml"))), -1) {
		alerted = append(alerted, regexp.MustCompile(`tidewire_\w+`).FindAllString(rule, -1)...)
	}
	counters := slices.Compact(slices.Sorted(slices.Values(append(countersInSource(t), countersOfServer(t)...))))
	for _, name := range counters {
		reason := countersWithoutAlert[strings.TrimSuffix(strings.TrimPrefix(name, "tidewire_"), "_total")]
		switch hasAlert := slices.Contains(alerted, name); {
		case !hasAlert && reason == "":
			t.Errorf("%s has no alert: add one to ops/alerts.yaml, or a reason to countersWithoutAlert", name)
		case hasAlert && reason != "":
			t.Errorf("%s has an alert: remove it from countersWithoutAlert", name)
		}
	}
	for short := range countersWithoutAlert {
		if !slices.Contains(counters, "tidewire_"+short+"_total") {
			t.Errorf("countersWithoutAlert has %s, which is no counter", short)
		}
	}
}
