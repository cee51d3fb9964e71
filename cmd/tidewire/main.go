// Command tidewire is the Tidewire realtime server, with tools for the terminal.
//
//	tidewire dev
//	tidewire sub room.1
//	tidewire pub room.1 '{"text":"hi"}'
//
// docs/reference/configuration.md describes the configuration, docs/reference/cli.md the exit codes
// and signals.
package main

import "github.com/tidewire/tidewire/internal/cli"

func main() { cli.Main() }
