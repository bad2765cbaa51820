package wire

import (
	"bytes"
	"context"
	"sync"
	"testing"

	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// gatedHost blocks proposals until gate is closed, then records them.
type gatedHost struct {
	emptyHost
	gate chan struct{}
	mu   sync.Mutex
	got  []string
}

func (*gatedHost) IsFull(uint32) bool { return false }

func (h *gatedHost) Propose(ctx context.Context, _ uint32, command []byte) (*metapb.Result, error) {
	select {
	case <-h.gate:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.got = append(h.got, string(command))
	return &metapb.Result{}, nil
}

// responseRecorder is a stream that records responses.
type responseRecorder struct {
	mu      sync.Mutex
	answers []response
}

func (r *responseRecorder) Send(frame []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return decodeResponses(bytes.Clone(frame), func(a response) { r.answers = append(r.answers, a) })
}

func TestServiceCopiesRequestPayloads(t *testing.T) {
	h := &gatedHost{gate: make(chan struct{})}
	s, err := NewService(ServiceConfig{Host: h})
	if err != nil {
		t.Fatal(err)
	}
	out := &responseRecorder{}
	w := &responder{out: out, cancel: func() {}, maxInFlight: 2}
	frame := []byte{frameVersion}
	for n := range uint64(3) {
		r := request{number: n, op: opPropose, timeout: maxTimeout, group: 1, payload: []byte("command")}
		frame = r.append(frame)
	}
	if err := decodeRequests(frame, func(r request) { s.startRequest(t.Context(), w, r) }); err != nil {
		t.Fatal(err)
	}
	clear(frame)
	if len(out.answers) != 1 || out.answers[0].status != statusOverloaded || out.answers[0].number != 2 {
		t.Errorf("beyond the limit: %+v", out.answers)
	}
	close(h.gate)
	w.shutdown()
	w.workers.Wait()
	if len(h.got) != 2 || h.got[0] != "command" || h.got[1] != "command" {
		t.Errorf("proposed %q", h.got)
	}
}

func TestReplicaErrorToStatus(t *testing.T) {
	s, err := NewService(ServiceConfig{Host: emptyHost{}})
	if err != nil {
		t.Fatal(err)
	}
	for want, in := range map[status]error{
		statusNotLeader: replica.ErrReadLost, statusOverloaded: replica.ErrOverloaded,
		statusUnknown: &replica.UnknownOutcomeError{Index: 1, Term: 2}, statusError: context.DeadlineExceeded,
	} {
		var a response
		if s.setError(&a, in); a.status != want {
			t.Errorf("%v is encoded as status %d", in, a.status)
		}
	}
}
