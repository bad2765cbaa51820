package importer

import (
	"cmp"
	"context"
	"crypto/rand"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"holdfast/exchange/client"
	"holdfast/identity/access"
	"holdfast/identity/sigv4"
	"holdfast/internal/kind"
	"holdfast/internal/secret"
	"holdfast/meta"
	"holdfast/meta/documents"
)

// Config configures an Importer.
type Config struct {
	// Engine stores objects. Required.
	Engine Engine
	// Metadata stores sources and jobs. Required.
	Metadata documents.Group
	// Groups is used to check whether this node leads the system group. Jobs run only on the
	// leader. If Groups is nil, this node never runs jobs.
	Groups interface{ IsLeader(group uint32) bool }
	// S3 is the S3 API handler of this process, and Root holds the root user's credentials. Both
	// are required.
	S3   http.Handler
	Root sigv4.Credentials
	// Users receives imported users. If it is nil, users cannot be imported.
	Users Users
	// CheckMasterKey returns an error if objects cannot be encrypted with the given SSE-KMS key. If
	// it is nil, all keys are assumed to be usable.
	CheckMasterKey func(ctx context.Context, keyID string) error
	// Region is the region used to sign requests to the S3 handler.
	Region string
	// Secret is the cluster's root key. It encrypts the secret access keys of the import sources.
	// Required.
	Secret secret.Cluster
	// PassInterval is the pause between passes. The default is 30 s.
	PassInterval time.Duration
	// PollInterval is how often the jobs are checked for changes. The default is 2 s.
	PollInterval time.Duration
	// Rand is the source of randomness. The default is crypto/rand.Reader.
	Rand   io.Reader
	Logger *slog.Logger
}

func (c *Config) validate() error {
	if err := kind.Require("importer", c, "Engine", "Metadata", "S3", "Secret"); err != nil {
		return err
	}
	c.PassInterval = cmp.Or(c.PassInterval, 30*time.Second)
	c.PollInterval = cmp.Or(c.PollInterval, 2*time.Second)
	if c.Rand == nil {
		c.Rand = rand.Reader
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return nil
}

// Importer manages import sources and runs import jobs on the leader of the system group.
type Importer struct {
	cfg   Config
	local *client.Client
	box   access.Box
	fetcher
}

// New returns an Importer. Call Run to start its jobs.
func New(cfg Config) (*Importer, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	box, err := access.NewBox(cfg.Secret, "import-sources", cfg.Rand)
	if err != nil {
		return nil, err
	}
	return &Importer{cfg: cfg, local: client.NewLocal(cfg.S3, cfg.Root, cfg.Region), box: box, fetcher: newFetcher()}, nil
}

// Run runs the import jobs whenever this node leads the system group. It returns when ctx is done.
func (i *Importer) Run(ctx context.Context) {
	if i.cfg.Groups == nil {
		return
	}
	runs := map[string]*jobRunner{}
	var leaderSince time.Time // zero while this node is not the leader
	var all sync.WaitGroup
	defer all.Wait()
	tick := time.NewTicker(i.cfg.PollInterval)
	defer tick.Stop()
	for {
		var jobs []Job
		switch leads := i.cfg.Groups.IsLeader(meta.SystemGroup); {
		case !leads:
			leaderSince = time.Time{}
		case leaderSince.IsZero():
			leaderSince = time.Now()
		case time.Since(leaderSince) >= leaderGracePolls*i.cfg.PollInterval:
			jobs = i.loadJobs(ctx)
		}
		active := map[string]bool{}
		for _, j := range jobs {
			if j.State != Copying && j.State != Switching && !i.hasWorkAfterSwitch(ctx, &j) {
				continue
			}
			active[j.Source] = true
			if r := runs[j.Source]; r != nil {
				r.updateJob(j)
				continue
			}
			r := &jobRunner{i: i, name: j.Source, done: make(chan struct{}), wake: make(chan struct{}, 1)}
			r.updateJob(j)
			runs[j.Source] = r
			all.Go(func() { r.loop(ctx) })
		}
		for name, r := range runs {
			if !active[name] {
				r.stop()
			}
			select {
			case <-r.done:
				delete(runs, name)
			default:
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// leaderGracePolls is the number of poll intervals that a new leader waits before it starts jobs.
// The delay gives the previous leader time to stop its own jobs.
const leaderGracePolls = 5

// loadJobs returns all import jobs. On an error or timeout it returns an empty list, which causes
// Run to stop all running jobs. This is intentional, because another node may have become the
// leader.
func (i *Importer) loadJobs(ctx context.Context) []Job {
	ctx, cancel := context.WithTimeout(ctx, 2*i.cfg.PollInterval+time.Second)
	defer cancel()
	jobs, err := documents.Read[Job](ctx, i.cfg.Metadata, jobCollection)
	if err != nil {
		i.cfg.Logger.Debug("cannot read import jobs", "error", err)
	}
	return jobs
}

// hasWorkAfterSwitch reports whether a job in the Switched state still needs to copy data or run a
// verification.
func (i *Importer) hasWorkAfterSwitch(ctx context.Context, j *Job) bool {
	if j.State != Switched {
		return false
	}
	moved, err := i.loadBucketStates(ctx, j.Source)
	if err != nil {
		return false
	}
	for _, m := range moved {
		if !m.Remaining.IsEmpty() || m.needsVerification(j) {
			return true
		}
	}
	return false
}
