package receivers

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
)

// Inbox records the events that have been delivered to a receiver. It is safe for concurrent use.
type Inbox struct {
	mu         sync.Mutex
	keys       map[string][]event // sorted by sequencer
	Count      int                // number of events, including duplicates
	outOfOrder []string           // events that arrived after a newer event for the same key
}

type event struct{ sequencer, name, version string }

// AddMessage parses an S3 event notification and records its events.
func (in *Inbox) AddMessage(message []byte) error {
	var m struct {
		Records []struct {
			EventName string
			S3        struct {
				Object struct{ Key, VersionID, Sequencer string }
			}
		}
	}
	if err := json.Unmarshal(message, &m); err != nil {
		return fmt.Errorf("invalid event message: %w: %s", err, message)
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	for i := range m.Records {
		o := &m.Records[i].S3.Object
		key, err := url.QueryUnescape(o.Key)
		if err != nil {
			return err
		}
		in.recordEvent(key, event{o.Sequencer, m.Records[i].EventName, o.VersionID})
	}
	return nil
}

// recordEvent records an event and ignores duplicates. If a newer event for the same key has
// already arrived, the event is also recorded as out of order. The caller must hold mu.
func (in *Inbox) recordEvent(key string, e event) {
	in.Count++
	all := in.keys[key]
	at, known := slices.BinarySearchFunc(all, e, func(a, b event) int { return strings.Compare(a.sequencer, b.sequencer) })
	if known {
		return
	}
	if at < len(all) {
		in.outOfOrder = append(in.outOfOrder, fmt.Sprintf("%s of %s (%s) arrived after %s (%s)", e.name, key, e.sequencer, all[len(all)-1].name, all[len(all)-1].sequencer))
	}
	if in.keys == nil {
		in.keys = map[string][]event{}
	}
	in.keys[key] = slices.Insert(all, at, e)
}

// Missing returns the changes for which no event was received. Extra events are allowed, because a
// change may have been applied even though the client never received the response.
func (in *Inbox) Missing(changesByKey map[string][]Change) (missing []Change) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for key, changes := range changesByKey {
		events := in.keys[key]
		for _, c := range changes {
			at := slices.IndexFunc(events, func(e event) bool { return e.name == c.Event && e.version == c.Version })
			if at < 0 {
				missing = append(missing, c)
				continue
			}
			events = events[at+1:]
		}
	}
	return missing
}

// OutOfOrder returns descriptions of the events that arrived out of order.
func (in *Inbox) OutOfOrder() []string {
	in.mu.Lock()
	defer in.mu.Unlock()
	return slices.Clone(in.outOfOrder)
}
