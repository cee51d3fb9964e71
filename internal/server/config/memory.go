package config

import (
	"github.com/knadh/koanf/providers/confmap"
	"github.com/knadh/koanf/v2"
)

const (
	keyResultBytes      = "limits.result_bytes"
	keyTotalResultBytes = "limits.total_result_bytes"
	keyLiveBytes        = "limits.live_bytes"
	keyRelatedBytes     = "limits.related_bytes"
	keyDocumentBytes    = "limits.document_bytes"

	// resultFactor is the memory that a byte of results may take: three bytes as rows, and one
	// while it is sent.
	resultFactor = 4
	// The defaults are never lowered below these, which hold one document of the usual largest size
	// and one result that is sent in parts.
	leastResultBytes   = 4 << 20
	leastDocumentBytes = 16 << 20
)

// GivenKeys returns a function that reports whether the file or the environment sets a key. Their
// errors are those of [Decode].
func GivenKeys(file []byte, getenv func(string) string) (func(key string) bool, error) {
	settings, err := parse(file, getenv)
	if err != nil {
		return nil, err
	}
	env, err := envValues(getenv)
	if err != nil {
		return nil, err
	}
	k := koanf.New(".")
	if err := k.Load(confmap.Provider(settings, ""), nil); err != nil {
		return nil, Errorf("%v", err)
	}
	return func(key string) bool { return k.Get(key) != nil || env[key] != nil }, nil
}

// Lowered is a default that did not fit.
type Lowered struct {
	Key      string
	From, To int
}

// MemoryFit is the outcome of [Config.FitMemory].
type MemoryFit struct {
	Lowered []Lowered
	// Excessive has the given keys of budgets that can together take more than the whole memory,
	// namely Need bytes.
	Excessive []string
	Need      int64
}

// FitMemory lowers the default budgets of results and documents until they fit into three quarters
// of the memory. It leaves those that are given.
//
// Both shrink by the same factor. In 1 GiB, for example, the 1,024 MiB of results and the 512 MiB
// of documents are halved. A budget that is given and smaller leaves the other more. One that is
// larger takes nothing away, because the node may never use it.
func (c *Config) FitMemory(memory int64, given func(key string) bool) (fit MemoryFit) {
	if c.Database == "" {
		return fit
	}
	l, defaults := &c.Limits, Defaults().Limits
	room := memory / 4 * 3
	results := resultFactor * int64(min(l.TotalResultBytes, defaults.TotalResultBytes))
	documents := int64(min(l.DocumentBytes, defaults.DocumentBytes))
	forResults, forDocuments := room, room // Without documents, a reload may still declare some.
	if len(c.Documents) > 0 {
		forResults = max(room/3*2, room-documents)
		forDocuments = max(room-room/3*2, room-results)
	}
	lower := func(key string, value *int, most int64) {
		if !given(key) && int64(*value) > most {
			fit.Lowered = append(fit.Lowered, Lowered{key, *value, int(most)})
			*value = int(most)
		}
	}
	resultBytes := max(forResults/resultFactor, leastResultBytes)
	lower(keyResultBytes, &l.ResultBytes, resultBytes)
	lower(keyTotalResultBytes, &l.TotalResultBytes, resultBytes)
	lower(keyDocumentBytes, &l.DocumentBytes, max(forDocuments, leastDocumentBytes))

	keys := []string{keyResultBytes, keyTotalResultBytes}
	fit.Need = resultFactor * int64(max(l.ResultBytes, l.TotalResultBytes))
	if len(c.Documents) > 0 {
		keys = append(keys, keyDocumentBytes)
		fit.Need += int64(l.DocumentBytes)
	}
	for _, key := range keys {
		if given(key) && fit.Need > memory {
			fit.Excessive = append(fit.Excessive, key)
		}
	}
	if int64(l.LiveBytes) > memory {
		fit.Excessive = append(fit.Excessive, keyLiveBytes)
		fit.Need += int64(l.LiveBytes)
	}
	if int64(l.RelatedBytes) > memory {
		fit.Excessive = append(fit.Excessive, keyRelatedBytes)
		fit.Need += int64(l.RelatedBytes)
	}
	return fit
}
