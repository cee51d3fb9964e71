package live

// retention says how many patches an entry keeps for subscribers that are behind or resume.
type retention uint8

const (
	// whileCheaper keeps patches while they take less memory than the snapshot that would replace
	// them, or than minRetained.
	whileCheaper retention = iota
	// asConfigured keeps as many as [Options.RingFrames] and [Options.RingBytes] say, by the size
	// of their encodings.
	asConfigured
)

const minRetained = 2 << 10

// frameBytes is the size of a [Frame] itself.
const frameBytes = 88

// retentionOf takes the options without their defaults.
func retentionOf(o Options) retention {
	if o.RingFrames != 0 || o.RingBytes != 0 {
		return asConfigured
	}
	return whileCheaper
}

// limit returns the most that the patches of a window may weigh.
func (r retention) limit(w *entryWindow, ringBytes int) int {
	if r == asConfigured {
		return ringBytes
	}
	return min(ringBytes, max(minRetained, w.JSONBytes))
}

func (r retention) weigh(f Frame) int {
	encoded, memory := len(f.Payload), frameBytes+cap(f.Payload)
	if f.plain != nil {
		encoded += f.plain.Size
		memory += f.plain.Bytes
	}
	if r == asConfigured {
		return encoded
	}
	return memory
}
