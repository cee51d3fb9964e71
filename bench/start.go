package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"
)

const (
	kanbanUsers   = `CREATE TABLE users (id uuid PRIMARY KEY, name text, email text NOT NULL UNIQUE, image text, created_at timestamptz);`
	kanbanColumns = `public_id text NOT NULL, created_by uuid REFERENCES users, created_at timestamptz NOT NULL DEFAULT now(), ` +
		`updated_at timestamptz, deleted_at timestamptz, deleted_by uuid REFERENCES users`
	// kanbanSettings replace what init writes before its first entity.
	kanbanSettings = `profiling: true
backend_keys: [{name: bench, key: bench-admin-key-of-at-least-32-bytes, role: admin}]
x-guard: &guard authenticated
entities:
`
)

// startUp measures a start without clients, with the configuration that init writes for a kanban
// product, and for ten copies of it.
func startUp(ctx context.Context, _ []target) error {
	if err := buildCurrent(ctx); err != nil {
		return err
	}
	printHeading("Start with a generated configuration", "server | queries | mutations | CPU s until ready | CPU s | peak RSS MB | kept heap MB")
	defer fmt.Println()
	sizes := []int{1, 10}
	if *quick {
		sizes = sizes[:1]
	}
	for _, copies := range sizes {
		if err := startKanban(ctx, copies); err != nil {
			return err
		}
	}
	return nil
}

func startKanban(ctx context.Context, copies int) error {
	tables, err := configFiles.ReadFile("config/kanban.sql")
	if err != nil {
		return err
	}
	schema := kanbanUsers
	for i := range copies {
		schema += strings.NewReplacer("@", fmt.Sprintf("%c_", 'a'+i), "COMMON", kanbanColumns).Replace(string(tables))
	}
	t, err := startTracker(ctx, schema)
	if err != nil {
		return err
	}
	defer t.stop()
	config, err := generatedConfig(ctx, t.url)
	if err != nil {
		return err
	}
	// Otherwise the first server alone would publish the tables.
	if err := t.exec(ctx, "CREATE PUBLICATION tidewire FOR ALL TABLES WITH (publish_via_partition_root)"); err != nil {
		return err
	}
	for _, b := range binaries() {
		if err := measureStart(ctx, b, t.url, config); err != nil {
			return fmt.Errorf("%s: %w", b.name, err)
		}
	}
	return nil
}

// generatedConfig returns the declarations that init writes, with all rules that it suggests.
func generatedConfig(ctx context.Context, databaseURL string) (string, error) {
	cmd := exec.CommandContext(ctx, currentBinary().path, "init", "--print", "--queries", "per-key", "--database", databaseURL)
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("init: %w", err)
	}
	_, declarations, _ := strings.Cut(string(out), "\nentities:\n")
	return configOf() + kanbanSettings + strings.ReplaceAll(declarations, `"FALSE" # for example: `, ""), nil
}

// countDeclared returns the length of a list of a generated configuration.
func countDeclared(config, list string) int {
	section := regexp.MustCompile(`(?m)^` + list + `:\n(?:[ #].*\n|\n)*`).FindString(config)
	return strings.Count(section, "\n  - ")
}

func measureStart(ctx context.Context, b binary, databaseURL, config string) error {
	s, err := startTidewire(ctx, b, databaseURL, config)
	if err != nil {
		return err
	}
	defer s.stop()
	ready := cpuOf(s.pid)
	err = s.profiled("start", func() error { return awaitIdle(ctx, s.pid) })
	if err != nil {
		return err
	}
	cpu := cpuOf(s.pid)
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.pid))
	if err != nil {
		return err
	}
	var peakKiB int
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	if _, err := fmt.Sscan(peak, &peakKiB); err != nil {
		return err
	}
	fmt.Printf("| %s | %d | %d | %.1f | %.1f | %d | %d |\n", b.name, countDeclared(config, "queries"), countDeclared(config, "mutations"),
		ready.Seconds(), cpu.Seconds(), peakKiB*1024/1e6, s.liveHeap()/1e6)
	return nil
}

// awaitIdle returns when a server has ended the checks that follow its start.
func awaitIdle(ctx context.Context, pid int) error {
	return until(ctx, "the end of the checks", 5*time.Minute, func() bool {
		before := cpuOf(pid)
		time.Sleep(3 * time.Second)
		return cpuOf(pid)-before < 20*time.Millisecond
	})
}
