package server

import (
	"log/slog"
	"syscall"

	"holdfast/internal/listen"
)

// recommendedOpenFiles is the open file limit below which the server logs a warning. Each drive
// needs several hundred descriptors, and each connection needs one.
const recommendedOpenFiles = 4096

// maxClientConns returns the maximum number of concurrent client connections. Connections may use
// at most half of the open file limit. The rest is reserved for the drives, because their databases
// can crash the process if they cannot open a file. The Go runtime has already raised the soft
// limit at startup.
func maxClientConns(log *slog.Logger) int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return listen.DefaultMaxConns
	}
	conns := max(1, int(min(limit.Cur/2, listen.DefaultMaxConns)))
	if limit.Cur < recommendedOpenFiles {
		log.Warn("the open file limit is low; raise the hard limit (ulimit -Hn, or LimitNOFILE in systemd)", "files", limit.Cur, "connections", conns)
	}
	return conns
}
