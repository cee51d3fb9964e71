//go:build race

package feedtest

// exactReads is the number of reads that are compared with the feed. The race detector makes
// embedded databases many times slower.
const exactReads = 400
