package checks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tidewire/tidewire/internal/base/finding"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/server"
	"github.com/tidewire/tidewire/internal/server/config"
	"github.com/tidewire/tidewire/wire"
)

// This file decides whether a configuration may serve clients. A start and a reload ask before they
// apply it. A node that serves already only reports the same findings, as after a migration.

// Refuses reports whether a finding with a code keeps a configuration from serving.
func Refuses(code string) bool {
	// These have no accept, because another key states the intent.
	certain := []string{rlsplan.CodeBypassed, codeUndated}
	return slices.Contains(config.Acceptable, code) || slices.Contains(certain, code)
}

// VerdictOnFile returns the errors that the file alone reveals, and the findings that do not refuse
// it. It opens no store and no database.
func VerdictOnFile(ctx context.Context, cfg config.Config) (advice []finding.Finding, err error) {
	s, err := server.NewUnconnected(ctx, cfg)
	if err != nil {
		return nil, err
	}
	found := OfFile(ctx, s, cfg)
	err = refusalOf(cfg, found)
	return slices.DeleteFunc(found, func(f finding.Finding) bool { return Refuses(f.Code) }), err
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
	var errs []error
	for i, f := range found {
		if Refuses(f.Code) && !slices.Contains(found[:i], f) {
			errs = append(errs, config.Errorf("%s. Fix: %s", placedMessage(cfg, f), strings.TrimSpace(f.Fix)))
		}
	}
	return errors.Join(errs...)
}

// placedMessage returns the message of a finding with the place of its declaration in front.
func placedMessage(cfg config.Config, f finding.Finding) string {
	declaration := cfg.Find(f.Kind, f.Subject)
	_, problem, named := strings.Cut(f.Message, strconv.Quote(f.Subject))
	if declaration.List == "" || !named {
		return f.Message
	}
	return declaration.String() + problem
}

// judge makes a finding that refuses critical, and says how to accept it. isAccepted means that its
// declaration has done so.
func (x *examination) judge(f finding.Finding) (_ finding.Finding, isAccepted bool) {
	if !Refuses(f.Code) {
		return f, false
	}
	if slices.Contains(x.cfg.Find(f.Kind, f.Subject).Accept, f.Code) {
		return f, true
	}
	if slices.Contains(config.Acceptable, f.Code) {
		f.Fix = fmt.Sprintf("%s. If it is intended, add accept: %s to this %s", strings.TrimSpace(f.Fix), f.Code, f.Kind)
	}
	if x.probing.Locate != nil {
		f.Message = wire.AsError(x.probing.Locate(config.Errorf("%s", placedMessage(x.cfg, f)))).Message
	}
	return f.As(finding.Critical), false
}
