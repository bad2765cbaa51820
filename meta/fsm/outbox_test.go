package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"holdfast/proto/metapb"
)

// Outbox limits for the randomized tests. They are low so that events are often dropped.
const (
	testKeep    = 3
	testKeepAll = 5
)

// modelOutboxes holds the outboxes of one bucket, by target.
type modelOutboxes struct {
	cmd     *metapb.Command
	events  map[string][]string // oldest first
	dropped map[string]uint64
}

// emitEvents records the current command's events for a version.
func (m *model) emitEvents(version []byte, marker bool) {
	for _, s := range m.cmd.GetOutgoing().GetSubscribers() {
		if s.Marker != marker {
			continue
		}
		if m.events == nil {
			m.events, m.dropped = map[string][]string{}, map[string]uint64{}
		}
		m.events[s.Target] = append(m.events[s.Target], fmt.Sprintf("%s %q %x %d", s.Name, m.cmd.Key, version, m.index))
		used := 0
		for _, list := range m.events {
			if len(list) > 0 {
				used++
			}
		}
		for n := 0; n < 2 && len(m.events[s.Target]) > min(testKeep, testKeepAll/used); n++ {
			m.events[s.Target] = m.events[s.Target][1:]
			m.dropped[s.Target]++
		}
	}
}

func (m *model) ack(c *metapb.AckEvents) {
	for _, d := range c.Acked {
		for i := min(int(d.Next&7), len(m.events[d.Target])) - 1; i >= 0; i-- { // machine.ack passes indexes
			if slices.Contains(d.Retain, uint64(i)) {
				continue
			}
			m.events[d.Target] = slices.Delete(m.events[d.Target], i, i+1)
			if d.Dropped {
				m.dropped[d.Target]++
			}
		}
	}
}

// drawOutgoing returns random subscribers for about half of the commands.
func (ma *machine) drawOutgoing(t *rapid.T) *metapb.Outgoing {
	o := &metapb.Outgoing{Keep: testKeep, KeepAll: testKeepAll, Source: &metapb.EventSource{Bucket: "b"}}
	for _, target := range []string{"hook", "queue"} {
		wants := rapid.IntRange(0, 7).Draw(t, "wants")
		if wants&5 == 1 {
			o.Subscribers = append(o.Subscribers, &metapb.Subscriber{Target: target, Rule: "r", Name: "made"})
		}
		if wants&6 == 2 {
			o.Subscribers = append(o.Subscribers, &metapb.Subscriber{Target: target, Rule: "r", Name: "marked", Marker: true})
		}
	}
	if len(o.Subscribers) == 0 {
		return nil
	}
	return o
}

// readOutbox returns all events for a target.
func (ma *machine) readOutbox(t *rapid.T, target string) *metapb.Answer {
	return ma.query(t, &metapb.Query{Op: &metapb.Query_ReadOutbox{ReadOutbox: &metapb.ReadOutbox{Bucket: testBucket, Target: target, Limit: 100}}})
}

// ack acknowledges some events twice, to check that a late acknowledgment does not remove newer
// events.
func (ma *machine) ack(t *rapid.T) {
	target := rapid.SampledFrom([]string{"hook", "queue"}).Draw(t, "target")
	n := uint64(rapid.IntRange(0, testKeep).Draw(t, "acked"))
	stored := ma.readOutbox(t, target)
	d := &metapb.Acked{Bucket: testBucket, Target: target, Next: stored.Outboxes[0].Next + n, Dropped: rapid.Bool().Draw(t, "given up")}
	var retained []uint64
	for i, e := range stored.Events {
		if uint64(i) == n {
			d.Next = e.Position
		} else if uint64(i) < n && rapid.Bool().Draw(t, "retained") {
			d.Retain, retained = append(d.Retain, e.Position), append(retained, uint64(i))
		}
	}
	for range 2 {
		ma.index++
		for _, s := range []*guardStore{ma.a, ma.b} {
			if res := s.apply(ma.batch, ma.index, &metapb.Command{NowMs: 1000, Op: &metapb.Command_AckEvents{AckEvents: &metapb.AckEvents{Acked: []*metapb.Acked{d}}}}); res.Kind != 0 {
				t.Fatal(res.Message)
			}
		}
	}
	ma.m.ack(&metapb.AckEvents{Acked: []*metapb.Acked{{Target: target, Next: n, Retain: retained, Dropped: d.Dropped}}})
}

// compareEvents compares the outboxes with the model.
func (ma *machine) compareEvents(t *rapid.T) {
	for _, target := range []string{"hook", "queue"} {
		a := ma.readOutbox(t, target)
		var got []string
		for _, e := range a.Events {
			got = append(got, fmt.Sprintf("%s %q %x %d", e.Name, e.Key, e.VersionId, e.Sequence))
		}
		want := ma.m.events[target]
		if !slices.EqualFunc(got, want, sameEvent) || a.Outboxes[0].Dropped != ma.m.dropped[target] {
			t.Fatalf("outbox %s has %q and dropped %d\nexpected %q and %d", target, got, a.Outboxes[0].Dropped, want, ma.m.dropped[target])
		}
	}
}

// sameEvent compares two events, ignoring the version ID for null versions, whose events have none.
func sameEvent(got, want string) bool {
	g, w := strings.Split(got, " "), strings.Split(want, " ")
	if len(g) == len(w) && g[len(g)-2] == "" {
		w[len(w)-2] = ""
	}
	return slices.Equal(g, w)
}

// checkEvents verifies that the outbox records match the stored events.
func (c *storeContents) checkEvents(t failer) {
	t.Helper()
	for name, events := range c.events {
		box := c.boxes[name]
		positions := slices.Clone(box.GetRetained())
		for at := box.GetFirst(); at < box.GetNext(); at++ {
			positions = append(positions, at)
		}
		if !slices.EqualFunc(events, positions, func(e *metapb.Event, at uint64) bool { return e.Position == at }) {
			t.Fatalf("outbox %q has %d events starting at %d, but its record is %v", name, len(events), events[0].Position, box)
		}
	}
	for name, box := range c.boxes {
		if box.Len() > 0 && c.events[name] == nil || box.Len() == 0 && box.Dropped == 0 {
			t.Fatalf("outbox %q has no events, but its record is %v", name, box)
		}
	}
	if n := uint64(len(c.events)); n != c.outboxCount {
		t.Fatalf("%d outboxes have events, but the stored count is %d", n, c.outboxCount)
	}
}

// The following functions format outboxes for the script tests.

func describeOutbox(b *metapb.Outbox) string {
	out := fmt.Sprintf("outbox %s of %s: %d events", b.Target, cmp.Or(b.BucketName, "-"), b.Len())
	if b.Dropped > 0 {
		out += fmt.Sprintf(", %d dropped until t=%d", b.Dropped, b.DroppedMs)
	}
	if b.OldestMs > 0 {
		out += fmt.Sprintf(", oldest t=%d", b.OldestMs)
	}
	return out
}

func describeEvent(e *metapb.Event) string {
	return fmt.Sprintf("%d.%d %s %s %s size=%d t=%d rule=%s", e.Position>>positionShift, e.Position&(1<<positionShift-1), e.Name, e.Key, nameFromID(e.VersionId), e.Size, e.TimeMs, e.Rule)
}

// outgoing parses the options tell=target,target and keep=n.
func (a scriptArgs) outgoing(op string) *metapb.Outgoing {
	if a.opts["tell"] == "" {
		return nil
	}
	o := &metapb.Outgoing{Keep: uint32(cmp.Or(a.num("keep"), 100)), KeepAll: uint32(cmp.Or(a.num("keep-all"), 100)), Source: &metapb.EventSource{Bucket: "photos"}}
	for target := range strings.SplitSeq(a.opts["tell"], ",") {
		o.Subscribers = append(o.Subscribers, &metapb.Subscriber{Target: target, Rule: "r", Name: op}, &metapb.Subscriber{Target: target, Rule: "r", Name: op + "-marker", Marker: true})
	}
	return o
}

// eventCommand parses an outbox command. It returns nil for other names.
func (sc *script) eventCommand(name string, w scriptArgs) *metapb.Command {
	switch name {
	case "post":
		p := &metapb.PostEvents{Target: w.arg(0), Keep: 100, KeepAll: 100}
		for _, key := range w.args[1:] {
			p.Events = append(p.Events, &metapb.Event{Name: "posted", Key: key, Source: &metapb.EventSource{Bucket: "photos"}})
		}
		return &metapb.Command{Op: &metapb.Command_PostEvents{PostEvents: p}}
	case "ack-events":
		next := uint64(w.num("index"))<<positionShift + uint64(w.num("plus"))
		return &metapb.Command{Op: &metapb.Command_AckEvents{AckEvents: &metapb.AckEvents{Acked: []*metapb.Acked{
			{Bucket: idFromName("bucket"), Target: w.arg(0), Next: next, Dropped: w.has("dropped"), Forget: w.has("forget")}}}}}
	case "target":
		s := &metapb.TargetState{Target: w.arg(0), SuccessMs: w.num("success"), ErrorMs: w.num("failed"), Error: w.opt("error"), Forget: w.has("forget")}
		return &metapb.Command{Op: &metapb.Command_AckEvents{AckEvents: &metapb.AckEvents{States: []*metapb.TargetState{s}}}}
	}
	return nil
}

func eventQuery(name string, w scriptArgs) *metapb.Query {
	switch name {
	case "outboxes":
		q := &metapb.ListOutboxes{Limit: uint32(w.num("limit")), AfterTarget: w.opt("after")}
		if q.AfterTarget != "" {
			q.AfterBucket = idFromName("bucket")
		}
		return &metapb.Query{Op: &metapb.Query_ListOutboxes{ListOutboxes: q}}
	case "outbox":
		return &metapb.Query{Op: &metapb.Query_ReadOutbox{ReadOutbox: &metapb.ReadOutbox{Bucket: idFromName("bucket"), Target: w.arg(0), Limit: uint32(cmp.Or(w.num("limit"), 10)),
			From: uint64(w.num("index"))<<positionShift + uint64(w.num("plus"))}}}
	}
	return nil
}

// largestOutgoing returns an Outgoing of the maximum size.
func largestOutgoing() *metapb.Outgoing {
	o := &metapb.Outgoing{Keep: 3, KeepAll: 3, Source: &metapb.EventSource{RequestId: strings.Repeat("o", maxEventSource-10)}}
	for n := range maxSubscribers {
		name := strings.Repeat(string(rune('a'+n)), maxNameLen)
		o.Subscribers = append(o.Subscribers, &metapb.Subscriber{Target: name, Rule: strings.Repeat("r", maxRuleLen), Name: name})
	}
	return o
}

// A command that overflowed a transaction would stop every replica of its group.
func TestEventCommandsFitInOneTransaction(t *testing.T) {
	s := &meteredStore{MapStore: NewMapStore()}
	target := strings.Repeat("t", maxNameLen)
	index := uint64(0)
	apply := func(cmd *metapb.Command) {
		t.Helper()
		index++
		s.entries, s.bytes = 0, 0
		cmd.Bucket = testBucket
		if r, err := Apply(s, 1, index, cmd); err != nil || r.Kind != 0 {
			t.Fatal(r, err)
		}
		if s.bytes > badgerMaxBytes-50<<10 || s.entries > badgerMaxCount-100 {
			t.Fatalf("%T writes %d entries, %d bytes", cmd.Op, s.entries, s.bytes)
		}
	}
	event := &metapb.Event{Key: strings.Repeat("k", maxPostedBytes/maxPostedEvents-20)}
	for range maxAckedEvents / maxPostedEvents {
		post := &metapb.PostEvents{Target: target, Events: slices.Repeat([]*metapb.Event{event}, maxPostedEvents), Keep: maxOutboxEvents, KeepAll: maxOutboxEvents}
		apply(&metapb.Command{Op: &metapb.Command_PostEvents{PostEvents: post}})
	}
	ack := &metapb.AckEvents{}
	for n := range maxAckedBoxes {
		ack.Acked = append(ack.Acked, &metapb.Acked{Bucket: append(make([]byte, 12), fmt.Sprintf("%04d", n)...), Target: target, Next: 1 << 40, Dropped: true})
	}
	for n := range maxStates {
		ack.States = append(ack.States, &metapb.TargetState{Target: fmt.Sprintf("%0*d", maxNameLen, n), ErrorMs: 1, Error: strings.Repeat("e", maxTargetError)})
	}
	ack.Acked[0].Bucket = testBucket
	apply(&metapb.Command{Op: &metapb.Command_AckEvents{AckEvents: ack}})
	if n, err := countOutboxes(s); n != 0 || err != nil {
		t.Fatalf("%d outboxes are left, %v", n, err)
	}
	// Every outbox record has the maximum of retained events.
	for _, d := range ack.Acked {
		box := &metapb.Outbox{First: 1 << 62, Next: 1 << 62, BucketName: strings.Repeat("b", 63)}
		for n := range uint64(MaxRetainedEvents) {
			box.Retained = append(box.Retained, 1<<61+n)
		}
		if err := saveRecord(s, outboxKey(d.Bucket, target), box); err != nil {
			t.Fatal(err)
		}
	}
	apply(&metapb.Command{Op: &metapb.Command_AckEvents{AckEvents: ack}})
}
