package diagnosticcmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"holdfast/api/admin"
	"holdfast/cli/cmdline"
	"holdfast/cli/display"
	"holdfast/cli/session"
	"holdfast/cluster/diagnostics"
)

const (
	// bundleTimeout is the timeout for collecting diagnostics from all nodes.
	bundleTimeout = 5 * time.Minute
	// bundleConcurrency is the number of nodes that are queried concurrently. Each query uses a few
	// MiB of memory.
	bundleConcurrency = 16
)

// BundleManifest describes a bundle. It is stored as manifest.json, and printed with --json.
type BundleManifest struct {
	File    string       `json:"file,omitempty"` // only printed
	Created time.Time    `json:"created"`
	Client  string       `json:"client"`
	Nodes   []bundleNode `json:"nodes"`
	// StatusError is set if status.json is missing.
	StatusError string `json:"status_error,omitempty"`
}

type bundleNode struct {
	diagnostics.Member
	Directory string   `json:"directory,omitempty"`
	Problems  []string `json:"problems,omitempty"`
	// Error is set if the bundle has no files from the node.
	Error string `json:"error,omitempty"`
}

func newBundleCmd(cli *session.CLI) *cobra.Command {
	var path string
	var profileTime time.Duration
	cmd := &cobra.Command{
		Use:   "bundle",
		Short: "Collect logs, metrics and profiles from all nodes for a bug report",
		Long: `Writes a ZIP file with the cluster's status and, for each node, its version, settings, recent log,
metrics, goroutines and a CPU profile. Nodes that do not respond are listed in the output and in
manifest.json.

The file contains no secrets, heap dumps or object data. It does contain addresses, access key IDs,
and the names of hosts, buckets, objects and users. Only you can read the file, and an existing file
is never overwritten.`,
		Example: "  holdfast admin bundle\n  holdfast admin bundle --file slow-uploads.zip --cpu-profile 20s",
	}
	cmdline.PathVar(cmd.Flags(), &path, "file", "", "`file` to create, or a directory for it (default: holdfast-bundle-TIME.zip)")
	cmdline.DurationVar(cmd.Flags(), &profileTime, "cpu-profile", 5*time.Second, "length of the CPU profile, at most 30s; 0 omits it")
	return cli.Command(cmd, func(ctx context.Context, s *session.Session, _ []string) error {
		if profileTime < 0 || profileTime > diagnostics.MaxProfileTime {
			return fmt.Errorf("--cpu-profile must be between 0s and %s, got %s", diagnostics.MaxProfileTime, profileTime)
		}
		return writeBundle(ctx, s, path, profileTime)
	})
}

func writeBundle(ctx context.Context, s *session.Session, path string, profileTime time.Duration) error {
	manifest := BundleManifest{Created: time.Now().UTC(), Client: s.Version}
	archive, err := createBundleArchive(path, manifest.Created)
	if err != nil {
		return err
	}
	defer archive.discard()
	err = collectBundle(ctx, s, archive, &manifest, profileTime)
	if ctx.Err() != nil {
		return errors.New("interrupted; no file was written")
	}
	if err != nil {
		return err
	}
	if err := archive.addJSON("manifest.json", manifest); err != nil {
		return err
	}
	if err := archive.commit(); err != nil {
		return err
	}
	if manifest.File = archive.path; s.JSON {
		return s.PrintJSON(manifest)
	}
	collected := 0
	for _, n := range manifest.Nodes {
		if n.Error != "" {
			fmt.Fprintln(s.Out, display.Printable("Missing: node "+n.Name+": "+n.Error))
			continue
		}
		collected++
		for _, problem := range n.Problems {
			fmt.Fprintln(s.Out, display.Printable("Incomplete: node "+n.Name+": "+problem))
		}
	}
	if manifest.StatusError != "" {
		fmt.Fprintln(s.Out, display.Printable("Missing: status: "+manifest.StatusError))
	}
	fmt.Fprintf(s.Out, "Wrote %s (%s) with %d of %s.\n", display.Printable(archive.path),
		display.Bytes(archive.size), collected, display.Plural(len(manifest.Nodes), "node"))
	return nil
}

// collectBundle adds the cluster status and the files of all nodes to the archive. Fetch errors are
// only recorded in the manifest, because bundles are needed most when something is broken.
func collectBundle(ctx context.Context, s *session.Session, archive *bundleArchive, manifest *BundleManifest, profileTime time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, bundleTimeout)
	defer cancel()
	list, err := admin.GetBundle.Call(ctx, s.Client, admin.BundleRequest{})
	if err != nil {
		return err
	}
	line, done := s.NewProgressLine(), 0
	defer line.Finish()
	showProgress := func() {
		line.Show(fmt.Sprintf("Collecting: %d of %s done", done, display.Plural(len(list.Nodes), "node")))
	}
	showProgress()
	var status json.RawMessage // keeps the fields that this release does not know
	if err := admin.GetStatus.CallInto(ctx, s.Client, admin.None{}, &status); err != nil {
		manifest.StatusError = err.Error()
	} else if err := archive.addJSON("status.json", status); err != nil {
		return err
	}

	manifest.Nodes = make([]bundleNode, len(list.Nodes))
	var mu sync.Mutex
	downloads, ctx := errgroup.WithContext(ctx)
	downloads.SetLimit(bundleConcurrency)
	for i, member := range list.Nodes {
		downloads.Go(func() error {
			client := *s.Client // failover changes the client
			var files diagnostics.NodeFiles
			request := admin.BundleRequest{Node: &member.ID, Milliseconds: new(profileTime.Milliseconds())}
			if err := admin.GetBundle.CallInto(ctx, &client, request, &files); err != nil {
				files.Error = err.Error()
			}
			mu.Lock()
			defer mu.Unlock()
			done++
			showProgress()
			var err error
			manifest.Nodes[i], err = archive.addNode(i+1, member, files)
			return err
		})
	}
	return downloads.Wait()
}
