package server

import (
	"log/slog"
	"testing"

	"holdfast/api/admin"
	"holdfast/api/minioadmin"
)

// Otherwise a call that times out closes the connection, and the client never receives the error.
func TestWriteTimeoutOutlastsAdminCalls(t *testing.T) {
	srv := newHTTPServer(&frontend{}, slog.New(slog.DiscardHandler))
	if longest := bodyTimeout + max(admin.CallTimeout, minioadmin.CallTimeout); srv.WriteTimeout <= longest {
		t.Errorf("the write timeout is %s, but an admin call can take %s", srv.WriteTimeout, longest)
	}
}
