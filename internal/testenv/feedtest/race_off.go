//go:build !race

package feedtest

// exactReads is the number of reads that are compared with the feed.
const exactReads = 2000
