package replica_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"holdfast/internal/kind"
	"holdfast/meta/fsm"
	"holdfast/meta/replica"
	"holdfast/proto/metapb"
)

// An undecodable command in the log would halt every replica, even after a restart.
func TestUndecodableCommandIsRejected(t *testing.T) {
	drives := testDrives(3)
	cfg := testConfig(t, 1, drives...)
	cfg.Bootstrap = newBootstrap(3, drives)
	h := mustOpen(t, cfg)
	if _, err := h.Propose(t.Context(), 1, []byte{0xff}); !kind.Is(err, kind.InvalidArgument) {
		t.Errorf("proposing the single byte 0xff: %v", err)
	}
	mustPut(t, h, 1, "k", "v")
	mustClose(t, h)
}

// Pending proposals must fail immediately, with the log index needed to resolve their outcome.
func TestHaltedReplicaFailsPendingProposals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drives := testDrives(1)
		cfg := testConfig(t, 1, drives...)
		cfg.Bootstrap = newBootstrap(1, drives)
		goOn := make(chan struct{})
		cfg.Apply = func(s fsm.Store, group uint32, index uint64, cmd *metapb.Command) (*metapb.Result, error) {
			if cmd.Key == "poison" {
				<-goOn
			}
			return testApply(s, group, index, cmd)
		}
		h := mustOpen(t, cfg)
		answers := make(chan error)
		for i, key := range []string{"poison", "next", "next", "next"} {
			go func() {
				ctx, cancel := context.WithTimeout(t.Context(), 8*time.Second)
				defer cancel()
				_, err := h.Propose(ctx, 1, mustMarshal(putCommand(key, fmt.Sprint(i))))
				answers <- err
			}()
			time.Sleep(100 * time.Millisecond) // commit each proposal separately
		}
		close(goOn)
		for range 4 {
			err := <-answers
			if u := (*replica.UnknownOutcomeError)(nil); !errors.As(err, &u) || u.Index == 0 {
				t.Errorf("got %v, want an UnknownError with an index", err)
			}
		}
		_ = h.Close()
	})
}
