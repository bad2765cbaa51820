package server

import (
	"log/slog"
	"syscall"

	"holdfast/internal/listen"
)

// recommendedOpenFiles is the recommended minimum for the limit on open files. The server logs a
// warning if the limit is lower. Each drive needs several hundred descriptors, and each connection
// needs one.
const recommendedOpenFiles = 4096

// maxClientConns returns the maximum number of concurrent client connections, which is at most half
// of the limit on open files. The rest is reserved for the drives, because their databases can
// crash the process if they cannot open a file. There is no need to raise the soft limit, because
// the Go runtime does so at startup.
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
