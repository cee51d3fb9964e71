package access

import "context"

// errNoWrites names the setting, because the guard of such a declaration looks as if it allowed
// the write.
var errNoWrites = &Refusal{
	Message: "only backends may write here; to let clients write, add write: true to the " +
		"declaration (Write in Go)",
}

// ForWrites returns the guard of a channel, a stream or an object. Unless the declaration lets
// clients write, that guard denies [Publish] even to those whom g allows it. A row guard has its
// own condition for writes, so a declaration with one counts as letting them.
func (g Guard) ForWrites(clientsWrite bool) Guard {
	if g == nil || clientsWrite {
		return g
	}
	return func(ctx context.Context, a Access) error {
		err := g(ctx, a)
		if err == nil && a.Action == Publish {
			return errNoWrites
		}
		return err
	}
}
