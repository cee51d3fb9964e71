package survey

import "context"

// DefaultRole is Supabase's role for signed-in users.
const DefaultRole = "authenticated"

// Surveyor is a database of either engine.
type Surveyor interface {
	Survey(ctx context.Context, role string, progress func(done, total int)) (*Database, error)
	SchemaVersion(ctx context.Context) (string, error)
}
