package write

import (
	"testing"
	"time"
)

func TestOneWriteRenewsASchemaEarlyAndNoneUsesAnExpiredOne(t *testing.T) {
	for age, want := range map[time.Duration]int{0: 0, describedFor - renewalLead: 1, describedFor: 3} {
		schema := &returningSchema{at: time.Now()}
		renewals := 0
		for range 3 {
			if schema.claimRenewal(schema.at.Add(age)) {
				renewals++
			}
		}
		if renewals != want {
			t.Errorf("at the age of %v, %d of 3 writes renew the schema, want %d", age, renewals, want)
		}
	}
}
