// Package cli has the commands of the binary. Each is a struct with its flags and a method Run.
package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"syscall"
	"time"
	_ "time/tzdata" // for mysql.timestamps on machines without zone files, such as Windows

	"github.com/alecthomas/kong"
	_ "golang.org/x/crypto/x509roots/fallback" // for machines without certificates, such as an empty container

	"github.com/tidewire/tidewire/internal/base/memory"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/internal/server/configfile"
)

// Main runs the command that the arguments of the process name, and exits.
func Main() {
	ctx, cancel := context.WithCancel(context.Background())
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		<-signals
		cancel()
		awaitSecond(signals)
		fmt.Fprintln(os.Stderr, "tidewire: second signal; exiting immediately")
		os.Exit(exitFailed)
	}()
	err := run(ctx, os.Args[1:], os.Getenv, os.Stdout, os.Stderr)
	if err != nil {
		fmt.Fprintln(os.Stderr, "tidewire:", err)
	}
	os.Exit(exitCode(err))
}

// awaitSecond returns when a second signal asks to end at once, after the first was received. A
// signal within a second of the first does not: GNU timeout, for one, sends two for one stop.
func awaitSecond(signals <-chan os.Signal) {
	first := time.Now()
	for range signals {
		if time.Since(first) >= time.Second {
			return
		}
	}
}

// cli is the command line. A command is a struct with a method Run(context.Context, *program)
// error.
type cli struct {
	Dev     devCmd     `cmd:"" help:"Run a development server that trusts local clients, and open its start page."`
	Init    initCmd    `cmd:"" help:"Create a configuration, from an existing database if there is one."`
	Check   checkCmd   `cmd:"" help:"Validate the configuration without a database or secrets."`
	Demo    demoCmd    `cmd:"" help:"Run the demo: two users and one rule, in the browser."`
	Serve   serveCmd   `cmd:"" help:"Run the server."`
	Sub     subCmd     `cmd:"" help:"Subscribe to a channel and print its messages as JSON lines."`
	Pub     pubCmd     `cmd:"" help:"Publish to a channel."`
	Query   queryCmd   `cmd:"" help:"Subscribe to a live query and print its rows and changes as JSON lines."`
	Explain explainCmd `cmd:"" help:"Say why a live query or a row guard shows a row to an actor, or does not."`
	Object  objectCmd  `cmd:"" help:"Use a durable object: its channels and its log."`
	Doctor  doctorCmd  `cmd:"" help:"Check the configuration, storage and database, and print fixes."`
	Console consoleCmd `cmd:"" help:"Print a link that signs in to the console. It works once, within a minute."`
	Health  healthCmd  `cmd:"" help:"Check that the local server delivers messages (liveness check)."`
	Types   typesCmd   `cmd:"" help:"Generate TypeScript definitions for live queries and mutations."`
	Bench   benchCmd   `cmd:"" help:"Load test a server."`

	Uninstall uninstallCmd `cmd:"" help:"Remove what Tidewire has added to a database."`

	Token   tokenCmd   `cmd:"" help:"Sign a JWT for development."`
	Version versionCmd `cmd:"" help:"Print the version, the commit and the protocol."`

	TestServer testServerCmd `cmd:"" hidden:"" help:"Run a server for startTestServer of the npm package."`
}

// program is the environment of a command.
type program struct {
	getenv         func(string) string
	environ        func() []string // as NAME=VALUE, to find mistyped names; may be nil
	stdin          io.Reader
	stdout, stderr io.Writer

	containerMemory func() (bytes int64, err error) // zero means no limit; may be nil
}

// loader returns what reads the configuration of a command. path is the value of its flag.
func (p *program) loader(path string) *configfile.Loader {
	return &configfile.Loader{Path: path, Getenv: p.getenv, Warnings: p.stderr}
}

// loadWithoutSecrets reads the configuration for a command that uses only its database.
func (p *program) loadWithoutSecrets(path string) (config.Config, error) {
	source := p.loader(path)
	source.MayBeUnset = configfile.ExceptURLs
	cfg, _, err := source.Load()
	return cfg, err
}

// run runs the command in args. It is the whole program except for signals and the exit code.
func run(ctx context.Context, args []string, getenv func(string) string, stdout, stderr io.Writer) error {
	p := &program{getenv: getenv, environ: os.Environ, stdin: os.Stdin, stdout: stdout, stderr: stderr, containerMemory: memory.Container}
	return p.run(ctx, args)
}

// negative matches the parser's error for a number that it took for a flag.
var negative = regexp.MustCompile(`^unknown flag -[0-9]`)

// helped is the value of the panic that ends the parser after --help.
type helped struct{}

func (p *program) run(ctx context.Context, args []string) (err error) {
	parser, err := kong.New(&cli{},
		kong.Name("tidewire"),
		kong.Description("A realtime data server: WebSocket pub/sub, presence, live queries and mutations."),
		kong.Writers(p.stdout, p.stderr),
		kong.Exit(func(int) { panic(helped{}) }),
		kong.ConfigureHelp(kong.HelpOptions{Compact: true}),
		kong.BindTo(ctx, (*context.Context)(nil)),
		kong.Bind(p),
	)
	if err != nil {
		return err
	}
	defer func() {
		if r := recover(); r != nil {
			if _, ok := r.(helped); !ok {
				panic(r)
			}
			err = nil
		}
	}()
	command, err := parser.Parse(args)
	if err != nil {
		if negative.MatchString(err.Error()) {
			err = fmt.Errorf("%w; put a negative number after --, as in: tidewire pub room -- -5", err)
		}
		return &usageError{err}
	}
	err = command.Run()
	if ctx.Err() != nil && exitCode(err) == exitAway {
		return fmt.Errorf("interrupted: %w", err)
	}
	return err
}
