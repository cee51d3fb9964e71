package hub

import "time"

// sampleEvery is prime, so that samples rotate through the members of a channel.
const sampleEvery = 61

// sample reports how long the oldest publication of a write has waited, for one write in
// sampleEvery.
func (w *worker) sample(c *Conn, written []*frame) {
	report := w.hub.opts.OnDelivery
	if _, probe := c.link.(*probeLink); report == nil || probe {
		return
	}
	for _, f := range written {
		if f.at == 0 {
			continue
		}
		if w.timeable.Add(1)%sampleEvery == 1 {
			report(f.ch.name, time.Duration(w.hub.now()-f.at))
		}
		return
	}
}
