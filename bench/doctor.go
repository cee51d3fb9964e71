package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
)

// advice matches the statements in the report of doctor that make queries cheaper.
var advice = regexp.MustCompile(`(CREATE INDEX|CREATE EXTENSION|ALTER TABLE \S+ REPLICA IDENTITY) [^;\n]*`)

// followDoctor runs the statements that a binary's doctor advises, and prints them.
func followDoctor(ctx context.Context, b binary, db store, databaseURL, config string) error {
	dir, err := os.MkdirTemp("", "tidewire-bench-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	file := filepath.Join(dir, "tidewire.yaml")
	if err := os.WriteFile(file, []byte(config), 0o644); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, b.path, "doctor", "--verbose", "-c", file)
	cmd.Env = append(os.Environ(), "TIDEWIRE_DATABASE="+databaseURL)
	report, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("doctor: %w\n%s", err, report)
	}
	for _, sql := range advice.FindAllString(string(report), -1) {
		fmt.Fprintf(os.Stderr, "%s advises: %s\n", b.name, sql)
		if _, err := db.query(ctx, sql); err != nil {
			return fmt.Errorf("%s: %w", sql, err)
		}
	}
	return nil
}
