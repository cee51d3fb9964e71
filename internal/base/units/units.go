// Package units parses durations and sizes as people write them.
package units

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strconv"
	"strings"
	"time"
)

var days = regexp.MustCompile(`[\d.]+[dw]`)

// Duration is [time.ParseDuration] with the units d (24 hours) and w (7 days).
func Duration(text string) (time.Duration, error) {
	d, err := time.ParseDuration(days.ReplaceAllStringFunc(text, func(part string) string {
		n, err := strconv.ParseFloat(part[:len(part)-1], 64)
		if err != nil {
			return part
		}
		if strings.HasSuffix(part, "w") {
			n *= 7
		}
		return strconv.FormatFloat(n*24, 'f', -1, 64) + "h"
	}))
	if err != nil {
		return 0, fmt.Errorf("%.64q is not a duration with a unit, such as 10s or 7d", text)
	}
	return d, nil
}

var size = regexp.MustCompile(`^(\d{1,19}(?:\.\d{1,9})?) ?([a-z]*)$`)

// Bytes parses a size such as 2MiB, 1.5GB or 512, in any letter case. Its error does not quote the
// text, which may come from the environment.
func Bytes(text string) (int64, error) {
	if m := size.FindStringSubmatch(strings.ToLower(text)); m != nil {
		unit, known := map[string]int64{
			"": 1, "b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
			"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
			"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
		}[m[2]]
		if n, ok := new(big.Rat).SetString(m[1]); ok && known {
			if n.Mul(n, big.NewRat(unit, 1)); n.IsInt() && n.Num().IsInt64() {
				return n.Num().Int64(), nil
			}
		}
	}
	return 0, errors.New("want a whole number of bytes, such as 4096, 2MiB or 1.5GB")
}
