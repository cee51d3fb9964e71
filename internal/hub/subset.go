package hub

// subSet is the set of a connection's memberships. It is a slice while they are few, as nearly
// always, and a map otherwise.
type subSet struct {
	few  []*Sub
	many map[string]*Sub
}

const fewSubs = 16

func (s *subSet) len() int { return len(s.few) + len(s.many) }

func (s *subSet) get(name string) *Sub {
	if s.many != nil {
		return s.many[name]
	}
	for _, sub := range s.few {
		if sub.ch.name == name {
			return sub
		}
	}
	return nil
}

func (s *subSet) add(sub *Sub) {
	if s.many == nil && len(s.few) < fewSubs {
		s.few = append(s.few, sub)
		return
	}
	if s.many == nil {
		s.many = make(map[string]*Sub, 2*fewSubs)
		for _, o := range s.few {
			s.many[o.ch.name] = o
		}
		s.few = nil
	}
	s.many[sub.ch.name] = sub
}

func (s *subSet) remove(name string) *Sub {
	sub := s.get(name)
	if sub == nil {
		return nil
	}
	if s.many != nil {
		delete(s.many, name)
		return sub
	}
	for i, o := range s.few {
		if o == sub {
			last := len(s.few) - 1
			s.few[i] = s.few[last]
			s.few[last] = nil
			s.few = s.few[:last]
		}
	}
	return sub
}

func (s *subSet) each(f func(*Sub)) {
	for _, sub := range s.few {
		f(sub)
	}
	for _, sub := range s.many {
		f(sub)
	}
}

func (s *subSet) names() []string {
	names := make([]string, 0, s.len())
	for _, sub := range s.few {
		names = append(names, sub.ch.name)
	}
	for name := range s.many {
		names = append(names, name)
	}
	return names
}

// clear empties the set and returns what was in it.
func (s *subSet) clear() []*Sub {
	all := s.few
	for _, sub := range s.many {
		all = append(all, sub)
	}
	*s = subSet{}
	return all
}
