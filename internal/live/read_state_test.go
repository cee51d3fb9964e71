package live

import (
	"strings"
	"testing"
)

func TestReadStateTransitions(t *testing.T) {
	t.Parallel()
	steps := map[string]func(*readState){
		"request":       func(s *readState) { s.request(5) },
		"requestSooner": func(s *readState) { s.request(1) },
		"requestLater":  func(s *readState) { s.request(9) },
		"evaluate":      (*readState).preferEvaluation,
		"beginApplying": func(s *readState) { s.begin(0, applying) },
		"beginHolding":  func(s *readState) { s.begin(0, holding) },
		"beginDropping": func(s *readState) { s.begin(0, dropping) },
		"hold":          func(s *readState) { s.hold() },
		"drop":          (*readState).drop,
		"join":          (*readState).join,
		"resume":        func(s *readState) { s.resume() },
		"void":          (*readState).void,
		"end":           func(s *readState) { s.end() },
	}
	for path, want := range map[string]readState{
		"request":                                        {phase: readQueued, due: 5},
		"request requestSooner":                          {phase: readQueued, due: 1},
		"request requestLater":                           {phase: readQueued, due: 5},
		"evaluate":                                       {phase: readNone},
		"request evaluate":                               {phase: evaluationQueued, due: 5},
		"request evaluate requestLater":                  {phase: readQueued, due: 5},
		"request evaluate void":                          {phase: readQueued, due: 5},
		"request beginApplying":                          {phase: readRunning, capturing: true, due: 5},
		"request beginApplying hold":                     {phase: readRunning, intake: holding, capturing: true, due: 5},
		"request beginApplying requestLater":             {phase: readRunning, capturing: true, repeat: true, due: 9},
		"request beginHolding request requestLater":      {phase: readRunning, intake: holding, repeat: true, due: 5},
		"request beginApplying hold void":                {phase: readVoid, intake: holding, due: 5},
		"request beginHolding void request end":          {phase: readNone, intake: holding, due: 5},
		"request beginHolding resume end":                {phase: readNone, due: 5},
		"request hold beginApplying":                     {phase: readRunning, intake: holding, due: 5},
		"request drop hold":                              {phase: readQueued, intake: dropping, due: 5},
		"request drop beginApplying":                     {phase: readRunning, intake: holding, due: 5},
		"request beginDropping":                          {phase: readRunning, intake: dropping, due: 5},
		"request beginDropping join resume":              {phase: readRunning, due: 5},
		"request beginDropping join drop request resume": {phase: readRunning, intake: dropping, repeat: true, due: 5},
	} {
		var got readState
		for step := range strings.FieldsSeq(path) {
			steps[step](&got)
		}
		if got != want {
			t.Errorf("%s: %+v, want %+v", path, got, want)
		}
	}
}

func TestOnlyAnEarlierRequestTakesANewPlace(t *testing.T) {
	t.Parallel()
	var s readState
	for _, c := range []struct {
		at   int64
		want bool
	}{{5, true}, {5, false}, {9, false}, {1, true}} {
		if got := s.request(c.at); got != c.want {
			t.Errorf("request(%d) = %t, want %t", c.at, got, c.want)
		}
	}
	s.begin(0, applying)
	if s.request(0) {
		t.Error("a running read was queued")
	}
	if !s.end() {
		t.Error("the request during the read was lost")
	}
}
