package window

import (
	"sync"
	"sync/atomic"

	"github.com/tidewire/tidewire/internal/db/row"
	"github.com/tidewire/tidewire/internal/live/nest"
	"github.com/tidewire/tidewire/internal/query"
)

// Image is one state of a row as clients see it, encoded at most once. Entries that show the same
// columns share the images that came with a transaction. The image of a deleted row has its key
// alone.
type Image struct {
	Row  row.Row
	Key  row.Value
	Size int // about how much memory the row takes

	Projection *row.Projection // nil for a row with includes
	once       sync.Once
	IsRepeat   bool // an earlier row of its result is equal
	json       []byte
	sum        uint64

	edit atomic.Pointer[rowEdit] // see [Image.editFrom]
}

// NewImage returns the image of a row of a query.
func NewImage(q *query.Query, r row.Row) *Image {
	return ImageOf(r, q.Table.KeyOf(r), q.Projection)
}

// ImageOf returns the image of a row whose key is known.
func ImageOf(r row.Row, key row.Value, p *row.Projection) *Image {
	i := &Image{Row: r, Key: key, Size: ImageSize + CellSize*len(r), Projection: p}
	for k := range r {
		i.Size += len(r[k].Text())
	}
	return i
}

// WithIncludes returns the same row as it was rendered with its includes.
func (i *Image) WithIncludes(rendered nest.Rendered) *Image {
	img := ImageOf(i.Row, i.Key, nil)
	img.json = rendered.JSON
	img.sum = rendered.Checksum
	img.Size += len(img.json)
	return img
}

// Object returns the row as JSON.
func (i *Image) Object() []byte {
	if i.Projection == nil { // a row with includes, which is rendered when it is made
		return i.json
	}
	i.once.Do(func() {
		i.json = i.Projection.AppendJSON(nil, i.Row)
		i.sum = i.Projection.Checksum(i.json)
	})
	return i.json
}

// Checksum returns that of the row as JSON.
func (i *Image) Checksum() uint64 {
	i.Object()
	return i.sum
}

// CellSize and ImageSize are the bytes of a value and of an image, without their texts.
const CellSize, ImageSize = 32, 160
