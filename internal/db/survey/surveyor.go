package survey

import "context"

// DefaultRole is Supabase's role for signed-in users.
const DefaultRole = "authenticated"

// Surveyor is a database of either engine.
type Surveyor interface {
	Survey(ctx context.Context, role string, progress func(done, total int)) (*Database, error)
	SchemaVersion(ctx context.Context) (string, error)
}

// RoleSurveyor is the catalog of a database that has roles. [Surveyor] assumes Supabase's anonymous
// role, and this takes its name.
type RoleSurveyor interface {
	SurveyRoles(ctx context.Context, role, anonymousRole string, progress func(done, total int)) (*Database, error)
}
