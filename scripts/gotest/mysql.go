package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// mysqlJobs returns a job for the adapter, and one for each package in the lists of a folder. A
// line of a list has a package and a pattern for -run.
func mysqlJobs(folder string) ([]job, error) {
	lists, err := filepath.Glob(filepath.Join(folder, "*.txt"))
	if err != nil {
		return nil, err
	}
	patterns := map[string][]string{"./storage/mysql": {"."}}
	for _, list := range lists {
		text, err := os.ReadFile(list)
		if err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			switch {
			case len(fields) == 0 || strings.HasPrefix(fields[0], "#"):
			case len(fields) == 2:
				patterns[fields[0]] = append(patterns[fields[0]], fields[1])
			default:
				return nil, fmt.Errorf("%s: want a package and a pattern in %q", list, line)
			}
		}
	}
	var jobs []job
	for _, pkg := range slices.Backward(slices.Sorted(maps.Keys(patterns))) {
		flags := []string{"-count=1", "-run=" + strings.Join(patterns[pkg], "|")}
		jobs = append(jobs, job{selection: flags, packages: []string{pkg}})
	}
	return jobs, nil
}
