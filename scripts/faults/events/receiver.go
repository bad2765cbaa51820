// Package events checks that a webhook receives every event, and that the events for each key
// arrive in order. This must hold even if the webhook, one node or all nodes fail.
package events

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"sync"
	"time"
)

// receiver records the events that the webhook has received. The changes to each key are numbered
// from 1. Change n writes an object of n bytes, so the size in an event identifies the change.
type receiver struct {
	*Webhook
	mu         sync.Mutex
	seen       map[string]map[int]bool
	newest     map[string]int
	arrived    int
	outOfOrder []string // events that arrived after a newer event for the same key
}

func newReceiver(ip string) (r *receiver, err error) {
	r = &receiver{seen: map[string]map[int]bool{}, newest: map[string]int{}}
	r.Webhook, err = NewWebhook(ip, r.handleMessage)
	return r, err
}

func (r *receiver) handleMessage(body []byte) error {
	var m struct {
		Records []struct {
			S3 struct {
				Object struct {
					Key  string
					Size int
				}
			}
		}
	}
	if err := json.Unmarshal(body, &m); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range m.Records {
		key, err := url.QueryUnescape(m.Records[i].S3.Object.Key)
		if err == nil {
			r.recordEvent(key, m.Records[i].S3.Object.Size)
		}
	}
	return nil
}

// recordEvent records the arrival of an event. The caller must hold mu.
func (r *receiver) recordEvent(key string, changeNumber int) {
	r.arrived++
	if r.seen[key] == nil {
		r.seen[key] = map[int]bool{}
	}
	if !r.seen[key][changeNumber] && changeNumber < r.newest[key] {
		r.outOfOrder = append(r.outOfOrder, fmt.Sprintf("%s: change %d arrived after change %d", key, changeNumber, r.newest[key]))
	}
	r.seen[key][changeNumber] = true
	r.newest[key] = max(r.newest[key], changeNumber)
}

// missingEvents returns the events in the ledger that have not been received.
func (r *receiver) missingEvents(ledger map[string]int) (missing []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for key, n := range ledger {
		for i := 1; i <= n; i++ {
			if !r.seen[key][i] {
				missing = append(missing, fmt.Sprintf("%s: change %d", key, i))
			}
		}
	}
	return missing
}

// waitForEvents polls until all events in the ledger have been received or ctx is done. It returns
// the events that are still missing.
func (r *receiver) waitForEvents(ctx context.Context, ledger map[string]int) []string {
	for {
		missing := r.missingEvents(ledger)
		if len(missing) == 0 {
			return nil
		}
		select {
		case <-ctx.Done():
			return missing
		case <-time.After(200 * time.Millisecond):
		}
	}
}
