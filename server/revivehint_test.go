package server

import (
	"strings"
	"testing"
	"time"
)

func TestReviveHintWaitsForSlowStart(t *testing.T) {
	for _, c := range []struct {
		clustered bool
		waited    time.Duration
		want      bool
	}{{true, time.Minute, false}, {true, reviveHintDelay, true}, {false, 0, true}} {
		if got := withReviveHint("waiting for n2", c.clustered, c.waited); strings.Contains(got, "revive") != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
