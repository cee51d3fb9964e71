package checks

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/node/verdict"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/wire"
)

// This file asks package verdict whether a configuration may serve clients, and adds the places in
// the file. A start and a reload ask before they apply it.

// VerdictOnFile returns the errors that the file alone reveals, and the findings that do not refuse
// it. It opens no store and no database.
func VerdictOnFile(ctx context.Context, cfg config.Config) (advice []finding.Finding, err error) {
	s, err := server.NewUnconnected(ctx, cfg)
	if err != nil {
		return nil, err
	}
	found := OfFile(ctx, s, cfg)
	err = refusalOf(cfg, found)
	return slices.DeleteFunc(found, func(f finding.Finding) bool { return verdict.Refuses(f.Code) }), err
}

// VerdictOnDatabase returns the errors that the database reveals, or its outage. A check that does
// not finish for another reason refuses nothing, and the [Monitor] repeats it.
func VerdictOnDatabase(ctx context.Context, staged server.Staged) error {
	if staged.Database == nil {
		return nil
	}
	limited, cancel := server.WithTimeLimit(ctx, passLimit)
	defer cancel()
	var found collector
	x := &examination{report: &found, cfg: staged.Config, db: staged.Database, node: staged.Node}
	x.late = func() error { return server.ReachedLimit(limited) }
	x.runOnNode(limited, func(c check) bool { return c.refuses && c.needsAny(database) })
	return errors.Join(refusalOf(staged.Config, found), x.outage, ctx.Err())
}

// refusalOf returns an error for each finding that refuses. [config.Locate] can add their lines.
func refusalOf(cfg config.Config, found []finding.Finding) error {
	placed := slices.Clone(found)
	for i, f := range found {
		placed[i].Message = placedMessage(cfg, f)
	}
	return verdict.Refusal(placed)
}

// placedMessage returns the message of a finding with the place of its declaration in front.
func placedMessage(cfg config.Config, f finding.Finding) string {
	declaration := cfg.Declared().Find(f.Kind, f.Subject)
	_, problem, named := strings.Cut(f.Message, strconv.Quote(f.Subject))
	if declaration.List == "" || !named {
		return f.Message
	}
	return declaration.String() + problem
}

// judge is [verdict.Judge], and adds the line of the file to a finding that refuses.
func (x *examination) judge(f finding.Finding) (_ finding.Finding, isAccepted bool) {
	if !verdict.Refuses(f.Code) {
		return f, false
	}
	f, isAccepted = verdict.Judge(x.cfg.Declared(), f)
	if !isAccepted && x.probing.Locate != nil {
		f.Message = wire.AsError(x.probing.Locate(config.Errorf("%s", placedMessage(x.cfg, f)))).Message
	}
	return f, isAccepted
}
