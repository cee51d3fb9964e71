package accesslint

import (
	"slices"
	"strings"

	"github.com/tidewire/tidewire/internal/node/declared"
)

const (
	// anyInput stands for a value that the client chooses.
	anyInput = "$input"
	// freshKey stands for the key that the server has just generated for a new row. No other user
	// has rights that depend on it yet.
	freshKey = "$new.key"
	// storedValue stands for the key or an unchanged column of a row that an earlier step has
	// written. The client may have chosen that row, but only among those that its rules allow.
	storedValue = "$_stored"
)

// plainWrites returns the writes of all mutations, with the values that only steps have replaced by
// what they mean for access.
func plainWrites(cfg declared.All) (plain []declared.Mutation) {
	for _, m := range cfg.Mutations {
		m.Steps = slices.Clone(m.Steps)
		for i, s := range m.Steps {
			earlier := m.Steps[:i]
			s.Insert, s.Upsert = resolved(s.Insert, earlier), resolved(s.Upsert, earlier)
			s.Update, s.Increment = resolved(s.Update, earlier), resolved(s.Increment, earlier)
			s.Decrement = resolved(s.Decrement, earlier)
			m.Steps[i] = s
		}
		plain = append(plain, m.PlainWrites()...)
	}
	return plain
}

func resolved(values map[string]any, earlier []declared.Step) map[string]any {
	if values == nil {
		return nil
	}
	out := map[string]any{}
	for column, v := range values {
		text, _ := v.(string)
		if reference, ok := strings.CutPrefix(text, "$step."); ok {
			v = referenced(reference, earlier)
		} else if strings.HasPrefix(text, "$item.") {
			v = anyInput
		}
		out[column] = v
	}
	return out
}

// referenced returns the meaning of NAME.column. Only an insert is trusted: with an upsert, or with
// a key from the input, a client could name a row that was deleted while its members remain.
func referenced(reference string, earlier []declared.Step) any {
	name, column, _ := strings.Cut(reference, ".")
	i := slices.IndexFunc(earlier, func(s declared.Step) bool { return s.Name == name })
	if i < 0 {
		return anyInput
	}
	s := earlier[i]
	v, set := s.Insert[column]
	isUpdated := s.Update[column] != nil || s.Upsert[column] != nil
	text, _ := v.(string)
	stem := strings.TrimSuffix(strings.ToLower(strings.ReplaceAll(column, "_", "")), "id")
	looksLikeKey := stem == "" || stem == "uu" || strings.EqualFold(stem, s.Entity)
	switch {
	case strings.HasPrefix(text, "$new."), s.Insert != nil && !set && looksLikeKey:
		return freshKey
	case looksLikeKey && (!set || clientInput.MatchString(text)), !set && !isUpdated:
		return storedValue
	case !set:
		return anyInput
	}
	return v
}
