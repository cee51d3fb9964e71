package main

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// treeUsage returns the CPU time and resident bytes of a process and its descendants, on Linux.
func treeUsage(root int) (cpu time.Duration, rss int) {
	stats, children := map[int][]string{}, map[int][]int{}
	field := func(pid, n int) int { // numbered as in proc(5)
		v, _ := strconv.Atoi(stats[pid][n-3])
		return v
	}
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range files {
		if b, err := os.ReadFile(file); err == nil {
			pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			stats[pid] = strings.Fields(string(b[strings.LastIndexByte(string(b), ')')+1:]))
			children[field(pid, 4)] = append(children[field(pid, 4)], pid)
		}
	}
	for todo := []int{root}; len(todo) > 0 && stats[todo[0]] != nil; {
		pid := todo[0]
		exitedChildren := time.Duration(field(pid, 16)+field(pid, 17)) * 10 * time.Millisecond
		cpu += cpuOf(pid) + exitedChildren
		rss += field(pid, 24) * os.Getpagesize()
		todo = append(todo[1:], children[pid]...)
	}
	return cpu, rss
}

// cpuOf returns the CPU time of a process to the nanosecond, or zero if it has exited.
func cpuOf(pid int) time.Duration {
	clock := int32(^pid<<3 | 2) // as clock_getcpuclockid(3) computes it
	var used unix.Timespec
	if err := unix.ClockGettime(clock, &used); err != nil {
		return 0
	}
	return time.Duration(used.Nano())
}
