package keyreuse

import (
	"encoding/json"
	"time"
)

// An earlier version also withheld data on suspicion: whenever it could not prove after an outage
// that a row was the same. Its records are converted as they are read.

// earlierOwner is a record with the fields that show such a suspicion.
type earlierOwner struct {
	owner
	// BeganAt is when the record was made.
	BeganAt time.Time `json:"beganAt"`
	// ComparedAt is the end of the last outage after which the row was compared with its record.
	ComparedAt time.Time `json:"comparedAt"`
}

// decode returns the zero value if the row has no record.
func (r *revision) decode(stored storedRecord) (owner, error) {
	if stored.Data == nil {
		return owner{}, nil
	}
	var earlier earlierOwner
	if err := json.Unmarshal(stored.Data, &earlier); err != nil {
		return owner{}, err
	}
	o := earlier.converted(r.isNeverReused)
	if !o.ForeignUntil.Equal(earlier.ForeignUntil) {
		r.opts.Logger.Warn("releasing data that an earlier version withheld on suspicion of a reused key",
			"kind", r.rule.Kind, "pattern", r.rule.Pattern, "key", r.key())
	}
	return o, nil
}

// converted returns the record without what rests on suspicion alone. The time of a suspicion is
// the end of an outage, or older than the record. Any later time is that of a seen deletion.
func (e earlierOwner) converted(isNeverReused bool) owner {
	o := e.owner
	if !o.UnprovenAt.After(e.ComparedAt) {
		o.UnprovenAt = time.Time{}
	}
	if o.Presumed != allArePresumed {
		return o
	}
	wasSeen := o.ForeignUntil.After(e.BeganAt) && o.ForeignUntil.After(e.ComparedAt)
	if wasSeen && !isNeverReused {
		o.Presumed = lastIsPresumed
	} else {
		o.release()
	}
	return o
}
