package trace

import "testing"

func TestAdministratorsCannotTakeAllSubscriptions(t *testing.T) {
	var h Hub
	defer h.Close()
	for _, step := range []struct {
		listener string
		want     int
	}{{"ann", 8}, {"bob", 4}, {"cy", 0}, {"", 4}} {
		got := 0
		for range MaxSubscriptions {
			if _, err := h.Subscribe(Filter{Listener: step.listener}); err == nil {
				got++
			}
		}
		if got != step.want {
			t.Errorf("listener %q got %d subscriptions, want %d", step.listener, got, step.want)
		}
	}
}
