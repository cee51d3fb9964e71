package rowedit

// Object writes the change of an object. The zero value changes nothing.
type Object struct{ set, in []byte }

// Change gives a member a new value. It uses the change of that member instead, unless this is nil
// or no shorter. The name has its quotes.
func (o *Object) Change(name, value, change []byte) {
	part, opening := &o.set, `"set":{`
	if change != nil && len(change) < len(value) {
		part, opening = &o.in, `"in":{`
		value = change
	}
	if *part == nil {
		*part = append(make([]byte, 0, 64+len(value)), opening...)
	}
	*part = appendMember(*part, name, value)
}

// End returns the change, or nil if no member has changed.
func (o *Object) End() []byte {
	if o.set == nil && o.in == nil {
		return nil
	}
	change := append(make([]byte, 0, len(o.set)+len(o.in)+5), '{')
	for _, part := range [...][]byte{o.set, o.in} {
		if part != nil {
			change = append(separate(change), part...)
			change = append(change, '}')
		}
	}
	return append(change, '}')
}
