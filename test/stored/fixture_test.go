// Package stored_test checks that the data which earlier builds have stored opens whole. README.md
// lists the samples and says how to record them.
package stored_test

import (
	"archive/zip"
	"context"
	"encoding/json"
	"flag"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/tidewire/tidewire/internal/testenv/player"
)

var record = flag.Bool("record", false, "write the archives that are missing from testdata")

var quiet = slog.New(slog.DiscardHandler)

func TestMain(m *testing.M) { player.Main(m) }

// eachRelease runs a test for each release. prefix starts the names of the release's archives.
// Later releases write these formats as bb17bb23 does, so they have no archives of them.
func eachRelease(t *testing.T, test func(t *testing.T, prefix string)) {
	t.Run("c5631c8", func(t *testing.T) { test(t, "") })
	t.Run("e2545df", func(t *testing.T) { test(t, "e2545df/") })
	t.Run("084b307f", func(t *testing.T) { test(t, "084b307f/") })
	t.Run("bb17bb23", func(t *testing.T) { test(t, "bb17bb23/") })
}

// eachLaterRelease is eachRelease without c5631c8, for the formats that began with e2545df.
func eachLaterRelease(t *testing.T, test func(t *testing.T, prefix string)) {
	t.Run("e2545df", func(t *testing.T) { test(t, "e2545df/") })
	t.Run("084b307f", func(t *testing.T) { test(t, "084b307f/") })
	t.Run("bb17bb23", func(t *testing.T) { test(t, "bb17bb23/") })
}

// eachReleaseWithDocuments is eachRelease for the formats that began with 084b307f.
func eachReleaseWithDocuments(t *testing.T, test func(t *testing.T, prefix string)) {
	t.Run("084b307f", func(t *testing.T) { test(t, "084b307f/") })
	t.Run("bb17bb23", func(t *testing.T) { test(t, "bb17bb23/") })
}

// fixture unpacks an archive into a temporary directory. write shows how its files were made, and
// runs only with -record.
func fixture(t *testing.T, name string, write func(t *testing.T, dir string)) string {
	t.Helper()
	path := filepath.Join("testdata", name+".zip")
	if _, err := os.Stat(path); err != nil && *record {
		source := t.TempDir()
		if !t.Run("record", func(t *testing.T) { write(t, source) }) {
			t.FailNow()
		}
		file, err := os.Create(path)
		check(t, err)
		archive := zip.NewWriter(file)
		check(t, archive.AddFS(os.DirFS(source)))
		check(t, archive.Close())
		check(t, file.Close())
	}
	archive, err := zip.OpenReader(path)
	check(t, err)
	dir := t.TempDir()
	check(t, os.CopyFS(dir, archive))
	check(t, archive.Close())
	return dir
}

// saveWant stores what the released code read from its own data.
func saveWant(t *testing.T, dir string, want any) {
	t.Helper()
	data, err := json.Marshal(want)
	check(t, err)
	check(t, os.WriteFile(filepath.Join(dir, "want.json"), data, 0o644))
}

func loadWant[T any](t *testing.T, dir string) (want T) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(dir, "want.json"))
	check(t, err)
	check(t, json.Unmarshal(data, &want))
	return want
}

// background calls run until the test ends.
func background(t *testing.T, run func(context.Context) error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := run(t.Context()); err != nil && t.Context().Err() == nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() { <-done })
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
