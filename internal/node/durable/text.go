package durable

import (
	"context"
	"slices"
	"unicode/utf8"

	"github.com/tidewire/tidewire/stream"
)

// wholeCharacters regroups the batches of a text stream, because an append may end inside a
// character and an event cannot. The character is sent with the batch that completes it.
type wholeCharacters struct {
	target
	// from is where the reader has begun.
	from    stream.Position
	begun   bool
	partial []byte
}

// next returns the pieces to send for a batch.
func (w *wholeCharacters) next(ctx context.Context, b batch) (pieces [][]byte, err error) {
	if !w.begun && len(b.pieces) > 0 {
		w.begun = true
		if !utf8.RuneStart(b.pieces[0][0]) {
			w.partial, err = w.partialBefore(ctx, b.end.state.start)
		}
	}
	text := slices.Concat(w.partial, b.body())
	w.partial = nil
	if b.end.state.phase == open {
		text, w.partial = cutPartial(text)
	}
	if len(text) == 0 {
		return nil, err
	}
	return [][]byte{text}, err
}

// partialBefore returns the beginning of the character inside which the reader has resumed.
func (w *wholeCharacters) partialBefore(ctx context.Context, start uint64) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, w.streams.StoreTimeout)
	defer cancel()
	var text []byte
	for offset := w.from.Offset; offset >= start && w.from.Offset-offset < utf8.UTFMax; offset-- {
		page, err := w.streams.Store.Read(ctx, w.logName(), stream.Position{Offset: offset - 1, Epoch: w.from.Epoch}, 1)
		if err != nil || len(page.Entries) == 0 {
			return nil, err
		}
		_, data, err := decode(page.Entries[0].Data)
		if err != nil {
			return nil, err
		}
		text = slices.Concat(data[max(0, len(data)-utf8.UTFMax):], text)
	}
	_, partial := cutPartial(text)
	return partial, nil
}

// cutPartial splits off the character that a text begins but does not complete, if there is one.
func cutPartial(text []byte) (whole, partial []byte) {
	for i := len(text) - 1; i >= max(0, len(text)-utf8.UTFMax); i-- {
		if utf8.RuneStart(text[i]) && !utf8.FullRune(text[i:]) {
			return text[:i], slices.Clone(text[i:])
		}
	}
	return text, nil
}
