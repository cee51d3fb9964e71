package yupdate

import (
	"errors"
	"fmt"
	"math"
)

// ErrTooLarge means that an update would take more memory than the caller allows.
var ErrTooLarge = errors.New("yupdate: the update has too many parts")

// Parse validates an update. The result refers to data, which must not change afterwards.
func Parse(data []byte) (*Update, error) { return ParseWithin(data, math.MaxInt) }

// ParseWithin is [Parse] for untrusted data. It stops with [ErrTooLarge] when the
// [Update.Footprint] passes a limit.
func ParseWithin(data []byte, footprint int) (*Update, error) {
	p := parser{Reader: Reader{data: data}, update: &Update{}, room: footprint}
	for n := p.Count(); n > 0 && p.err == nil; n-- {
		p.readStructs()
	}
	for n := p.Count(); n > 0 && p.err == nil; n-- {
		p.readDeletions()
	}
	if p.update.footprint > footprint {
		return nil, ErrTooLarge
	}
	if err := p.End(); err != nil {
		return nil, fmt.Errorf("yupdate: invalid update: %w", err)
	}
	return p.update, nil
}

type parser struct {
	Reader
	update *Update
	room   int
}

func (p *parser) charge(bytes int) {
	p.update.footprint += bytes
	if p.update.footprint > p.room {
		p.fail("too large")
	}
}

func (p *parser) clock() uint32 { return p.advance(0, p.Number()) }

func (p *parser) advance(clock uint32, by uint64) uint32 {
	if uint64(clock)+by > math.MaxUint32 {
		p.fail("a clock is too large")
		return clock
	}
	return clock + uint32(by)
}

func (p *parser) readStructs() {
	count := p.Count()
	client := p.Number()
	clock := p.clock()
	var blocks []block
	var r run
	blockStart := p.at
	for ; count > 0 && p.err == nil; count-- {
		structStart := p.at
		p.readStruct(&r, id{client, clock})
		clock = r.end
		if r.kind == kindSkip {
			continue
		}
		if len(blocks) == 0 || blocks[len(blocks)-1].end != r.start {
			blockStart = structStart
			blocks = append(blocks, block{span: r.span})
			p.charge(blockFootprint)
		}
		b := &blocks[len(blocks)-1]
		b.end = r.end
		b.count++
		b.nested = b.nested || r.isNested()
		b.data = p.since(blockStart)
		p.charge(p.at - structStart)
	}
	if len(blocks) == 0 {
		return
	}
	h := p.update.historyOf(client)
	if len(h.blocks) > 0 {
		p.fail("client %d is listed twice", client)
	}
	h.blocks = blocks
}

func (p *parser) readStruct(r *run, at id) {
	info := p.byte()
	*r = run{kind: kind(info & kindBits)}
	var length uint64
	if r.kind == kindCollected || r.kind == kindSkip {
		length = p.Number()
	} else {
		p.readPosition(r, info, at)
		r.content, length = p.readContent(r.kind)
	}
	if length == 0 {
		p.fail("a struct is empty")
	}
	r.span = span{at.clock, p.advance(at.clock, length)}
}

func (p *parser) readPosition(r *run, info byte, at id) {
	r.flags = info & (hasOrigin | hasRight)
	if info&hasOrigin != 0 {
		r.origin = p.reference(at)
	}
	if info&hasRight != 0 {
		r.right = p.reference(at)
	}
	if r.flags != 0 {
		return
	}
	start := p.at
	switch form := p.Number(); form {
	case 0:
		p.reference(at)
	case 1:
		p.Text()
	default:
		p.fail("unknown form of parent %d", form)
	}
	if info&hasKey != 0 {
		r.flags = hasKey
		p.Text()
	}
	r.parent = p.since(start)
}

// reference reads the id of an item that existed before the item at another id.
func (p *parser) reference(from id) id {
	to := id{p.Number(), p.clock()}
	if to.client == from.client && to.clock >= from.clock {
		p.fail("the item at clock %d refers to clock %d of its own client", from.clock, to.clock)
	}
	return to
}

// The numbers of types that the parser must tell apart.
const (
	typeXMLElement = 3
	typeXMLHook    = 5
	lastType       = 6
)

func (p *parser) readContent(k kind) (content []byte, length uint64) {
	start := p.at
	switch k {
	case kindDeleted:
		return nil, p.Number()
	case kindText:
		text := p.Text()
		return text, utf16Length(text)
	case kindJSON, kindValues:
		return p.readList(k)
	case kindBinary:
		p.Bytes()
	case kindEmbed:
		p.JSON()
	case kindFormat:
		p.Text()
		p.JSON()
	case kindType:
		number := p.Number()
		if number == typeXMLElement || number == typeXMLHook {
			p.Text()
		}
		if number > lastType {
			p.fail("unknown type %d", number)
		}
	case kindSubdocument:
		return p.readSubdocument(), 1
	default:
		p.fail("unknown content %d", k)
	}
	return p.since(start), 1
}

func (p *parser) readList(k kind) (content []byte, length uint64) {
	count := p.Count()
	start := p.at
	for i := 0; i < count && p.err == nil; i++ {
		if k == kindValues {
			p.skipValue(0)
		} else if text := p.Text(); string(text) != "undefined" {
			p.checkJSON(text)
		}
	}
	return p.since(start), uint64(count)
}

func (p *parser) readDeletions() {
	client := p.Number()
	var spans []span
	for n := p.Count(); n > 0 && p.err == nil; n-- {
		start := p.clock()
		end := p.advance(start, p.Number())
		if end == start {
			p.fail("a deletion is empty")
		}
		spans = append(spans, span{start, end})
		p.charge(spanFootprint)
	}
	if len(spans) == 0 {
		return
	}
	h := p.update.historyOf(client)
	if len(h.deleted) > 0 {
		p.fail("the deletions of client %d are listed twice", client)
	}
	h.deleted = normalize(spans)
}
