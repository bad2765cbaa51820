package diagnostics

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/pprof"
	"time"

	"holdfast/internal/kind"
	"holdfast/internal/quantity"
	"holdfast/internal/sysinfo"
	"holdfast/internal/wait"
)

// Names of the per-node files in a support bundle.
const (
	fileVersion    = "version.json"
	fileSettings   = "settings.json"
	fileLog        = "log.txt"
	fileMetrics    = "metrics.txt"
	fileGoroutines = "goroutines.txt"
	fileCPU        = "cpu.pprof"
)

// FileNames returns the names of the per-node files in a support bundle.
func FileNames() []string {
	return []string{fileVersion, fileSettings, fileLog, fileMetrics, fileGoroutines, fileCPU}
}

const (
	// MaxProfileTime is the maximum duration of a CPU profile. It is short enough for the request
	// to finish within the admin API's one-minute timeout.
	MaxProfileTime = 30 * time.Second
	// collectTimeout is the time allowed for collecting a node's files, excluding the CPU profile.
	collectTimeout = 15 * time.Second
	// File size limits in bytes. The total for all files is below rpc.MaxMessage, even after base64
	// encoding.
	maxSmallFile, maxFile, maxMetricsFile = 128 << 10, 1 << 20, 2 << 20
)

// NodeFiles holds one node's part of a bundle.
type NodeFiles struct {
	Files map[string][]byte `json:"files"`
	// Problems describes the files that are missing or truncated.
	Problems []string `json:"problems,omitempty"`
	// Error is set if the node did not respond.
	Error string `json:"error,omitempty"`
}

// Collect returns the support bundle files of the node with the given ID. If profileTime is not 0,
// the files include a CPU profile of that duration.
func (n *Node) Collect(ctx context.Context, nodeID string, profileTime time.Duration) (NodeFiles, error) {
	if profileTime < 0 || profileTime > MaxProfileTime {
		return NodeFiles{}, kind.New(kind.InvalidArgument, "CPU profile duration must be between 0s and %s, got %s", MaxProfileTime, profileTime)
	}
	target, err := findMember(members(n.cfg.View()), nodeID)
	if err != nil {
		return NodeFiles{}, err
	}
	files, err := collectMethod().call(ctx, n, target, profileTime+collectTimeout, profileTime)
	files.Error = describeFailure(err)
	return files, nil
}

func collectMethod() method[time.Duration, NodeFiles] {
	return method[time.Duration, NodeFiles]{"Collect", (*Node).collectLocal}
}

func (n *Node) collectLocal(ctx context.Context, profileTime time.Duration) (NodeFiles, error) {
	select {
	case n.collecting <- struct{}{}:
		defer func() { <-n.collecting }()
	case <-ctx.Done():
		return NodeFiles{}, ctx.Err()
	}
	f := NodeFiles{Files: map[string][]byte{}}
	f.add(fileVersion, maxSmallFile, n.writeVersion)
	f.add(fileSettings, maxSmallFile, n.cfg.WriteSettings)
	// debug=1 groups identical stacks. Do not use debug=2, because it prints function arguments,
	// which can contain key material.
	f.add(fileGoroutines, maxFile, func(w io.Writer) error { return pprof.Lookup("goroutine").WriteTo(w, 1) })
	if profileTime > 0 {
		f.add(fileCPU, maxFile, func(w io.Writer) error {
			if err := pprof.StartCPUProfile(w); err != nil {
				return err
			}
			defer pprof.StopCPUProfile()
			return wait.Sleep(ctx, profileTime)
		})
	}
	f.add(fileMetrics, maxMetricsFile, n.cfg.WriteMetrics)
	f.add(fileLog, maxFile, n.cfg.WriteLog)
	return f, nil
}

// add stores up to limit bytes of the output of write, and records any problem.
func (f *NodeFiles) add(name string, limit int, write func(io.Writer) error) {
	var content bytes.Buffer
	err := write(&content)
	if content.Len() > limit {
		content.Truncate(limit)
		err = errors.Join(err, errors.New("truncated to "+quantity.FormatBytes(int64(limit))))
	}
	if err != nil {
		f.Problems = append(f.Problems, fmt.Sprintf("%s: %v", name, err))
	}
	if content.Len() > 0 {
		f.Files[name] = content.Bytes()
	}
}

func (n *Node) writeVersion(w io.Writer) error {
	hostname, _ := os.Hostname()
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease") // exists only on Linux
	out := json.NewEncoder(w)
	out.SetIndent("", "  ")
	return out.Encode(map[string]any{
		"version": n.cfg.Version, "go": runtime.Version(), "platform": runtime.GOOS + "/" + runtime.GOARCH,
		"kernel": string(bytes.TrimSpace(kernel)), "hostname": hostname, "cpus": runtime.NumCPU(), "gomaxprocs": runtime.GOMAXPROCS(0),
		"cgroup_memory_limit": sysinfo.MemoryLimit(os.DirFS("/")), "started": n.cfg.Started.UTC(), "time": time.Now().UTC(),
	})
}
