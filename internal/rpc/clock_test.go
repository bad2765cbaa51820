package rpc_test

import (
	"strings"
	"testing"
	"time"

	"holdfast/internal/rpc"
	"holdfast/internal/testsupport/rpctest"
)

// A node whose clock is ahead presents a certificate that is not valid yet. This must not be blamed
// on the secret alone.
func TestRejectedCertificateMentionsClocks(t *testing.T) {
	ahead, _ := serve(t, func(c *rpc.Config) { c.Now = func() time.Time { return time.Now().Add(3 * time.Hour) } })
	if _, err := callString(t, rpctest.New(t, nil), ahead, hello, "x"); err == nil || !strings.Contains(err.Error(), "clocks") {
		t.Errorf("the node with the right time says %v", err)
	}
	waitFor(t, "the log", func() bool { return strings.Contains(ahead.Log.String(), "rejected a connection from another node") })
	if text := ahead.Log.String(); !strings.Contains(text, "clocks") {
		t.Errorf("the node whose clock is ahead says %s", text)
	}
}
