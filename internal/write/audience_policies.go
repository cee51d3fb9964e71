package write

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/tidewire/tidewire/internal/db/sqlinfo"
	"github.com/tidewire/tidewire/internal/db/sqlrole"
	"github.com/tidewire/tidewire/internal/query"
	"github.com/tidewire/tidewire/internal/rls/rlsplan"
	"github.com/tidewire/tidewire/internal/rls/secure"
	"github.com/tidewire/tidewire/internal/write/exposure"
)

// A query that reads an entity with row security is also limited by the policies of its other
// tables. Its admission must be too, or it would find rows that the query does not show.

// requestAdmission makes a catalog compile the admission of the question's view, if it has one.
func (q question) requestAdmission(catalog *query.Catalog) {
	if v := q.admits; v != nil {
		catalog.Admission = &query.AdmissionRequest{AdmissionForm: q.form, Path: v.Path, GuardReads: v.Query.GuardReads}
		catalog.WholeRows = q.policy != nil || v.Query.Policy != nil
	}
}

func (q question) ownRead() query.TableRead {
	return query.TableRead{Table: q.table.Identity(), Entity: q.def.Entity}
}

// noteLimits finds the reads of an admission that get the policies or grants of their tables.
func (dq *declaredQuestion) noteLimits(catalog query.Catalog, entities []rlsplan.Entity) {
	if dq.admits == nil || len(entities) == 0 || dq.admits.Query.Definition.Unfiltered {
		return
	}
	reads := []query.TableRead{dq.ownRead()}
	catalog.Limit = func(read query.TableRead) query.PolicyLimit {
		reads = append(reads, read)
		return query.PolicyLimit{}
	}
	var accesses []sqlinfo.Access
	catalog.Access = secure.NoteAccesses(catalog.Entities, entities, &accesses)
	def := dq.def
	if def.Entity == "" { // The columns of a query over a table take grants too.
		def.Columns = dq.admits.Query.Definition.Exposed()
		def.Order = dq.admits.Query.Definition.Order
	}
	_, _ = query.CompileWith(def, dq.table, catalog) // The admission fails in the same way.
	filtered := slices.ContainsFunc(reads, func(read query.TableRead) bool {
		return slices.ContainsFunc(entities, func(e rlsplan.Entity) bool {
			return e.Imported == "" && (read.Entity == e.Name || read.Entity == "" && read.Table == e.Table)
		})
	})
	if filtered {
		dq.accesses = accesses
	}
	for _, read := range reads {
		entity, _ := dq.admits.Query.Entity(read.Entity)
		if filtered && !read.DenyList && !entity.RowSecurity && entity.ImportedPolicies == "" && !entity.Unfiltered {
			dq.limited = append(dq.limited, read)
			dq.needs = append(dq.needs, rlsplan.TableNeed(read.Table))
		}
	}
}

// checkGrants returns a [*rlsplan.Ungranted] if the actor's role is denied the query of a view. The
// cause may be an include that the admission leaves out.
func (a *audience) checkGrants(ctx context.Context, v *exposure.View) error {
	def := &v.Query.Definition
	onlyEntities := def.Entity != "" && def.Where == "" && !mayNameTables(def.Include)
	if onlyEntities || a.w.catalog == nil {
		return nil
	}
	if source := a.w.catalog(ctx).Source; source.Watcher == nil || len(source.Entities()) == 0 {
		return nil
	}
	dq, _, err := a.w.deciderOf(v, query.AdmissionForm{}).declared(ctx)
	if err != nil || len(dq.accesses) == 0 {
		return err
	}
	return dq.checkGrants(ctx, a.attributes())
}

func mayNameTables(includes map[string]query.Include) bool {
	for _, inc := range includes {
		if inc.Through != "" || inc.Where != "" || mayNameTables(inc.Include) {
			return true
		}
	}
	return false
}

func (dq *declaredQuestion) checkGrants(ctx context.Context, actor json.RawMessage) error {
	set, err := dq.plans(ctx)
	if err != nil {
		return err
	}
	if set, err = set.For(actor); err != nil {
		return err
	}
	if ungranted := set.Ungranted(rlsplan.RoleOf(sqlrole.Anonymous(actor)), "", dq.accesses); ungranted != nil {
		return ungranted
	}
	return nil
}

// limit applies the policies of the limited reads to a catalog and a definition.
func (dq *declaredQuestion) limit(view secure.View, catalog *query.Catalog, def query.Definition) query.Definition {
	catalog.Limit = func(read query.TableRead) query.PolicyLimit {
		if !slices.Contains(dq.limited, read) {
			return query.PolicyLimit{}
		}
		return view.Limit(rlsplan.TableNeed(read.Table).Name)
	}
	if own := dq.ownRead(); slices.Contains(dq.limited, own) {
		return view.Definition(def, rlsplan.TableNeed(own.Table).Name)
	}
	return def
}
