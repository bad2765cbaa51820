package server

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"holdfast/api/accesslog"
	"holdfast/api/admin"
	"holdfast/api/iam"
	"holdfast/api/rights"
	"holdfast/api/s3"
	"holdfast/cluster"
	"holdfast/cluster/growth"
	"holdfast/cluster/lifecycle"
	"holdfast/cluster/operate"
	"holdfast/cluster/rebalance"
	"holdfast/cluster/repair"
	"holdfast/cluster/revive"
	"holdfast/cluster/upkeep"
	"holdfast/erasure"
	"holdfast/erasure/fanout"
	"holdfast/exchange/bootstrap"
	"holdfast/internal/audit"
	"holdfast/internal/cgroup"
	"holdfast/internal/id"
	"holdfast/internal/listen"
	"holdfast/internal/release"
	"holdfast/internal/rpc"
	"holdfast/internal/telemetry"
	"holdfast/meta/client"
	"holdfast/node"
	"holdfast/node/cache"
	nodeclient "holdfast/node/client"
	"holdfast/object"
)

// server is a running Holdfast: every package, wired.
type server struct {
	cfg     config
	began   time.Time
	metrics *telemetry.Metrics
	front   *front

	http      *http.Server
	directory *cluster.Directory
	network   *network       // nil where there is one process
	first     erasure.Scheme // of a cluster that is formed now
	settle    func() error   // forgets the plan that the cluster was formed by; nil where there was none
	address   string         // that is listened on
	engine    atomic.Pointer[object.Engine]
	api       atomic.Pointer[s3.Server]
	operator  *operate.Operator                            // nil until the engine runs
	reviver   *revive.Reviver                              // of metadata groups that have lost their majority
	peers     atomic.Pointer[rpc.Identity]                 // nil where there is one process, and before the network is there
	register  func(context.Context) (cluster.State, error) // tells the layout of the drives here
	leave     func(context.Context) error                  // takes a front off the layout's list
	bootstrap atomic.Pointer[bootstrap.Applier]            // nil without a file
	audit     *audit.Log                                   // nil: there is none
	logs      *accesslog.Log                               // of buckets
	growth    atomic.Pointer[growth.Recorder]              // nil until the engine runs
	ending    ending

	certificate shownCertificate
	giveUp      atomic.Pointer[context.CancelCauseFunc] // ends the start; nil once the server is ready
	abort       context.CancelCauseFunc                 // stops the server at any time

	mu   sync.Mutex
	core *core // nil until the drives are open
}

// core is what lies behind HTTP.
type core struct {
	storage   *storage
	drives    *nodeclient.Drives // all that are reached
	placer    cluster.Placer
	meta      *client.Client
	fanout    *fanout.Fanout
	repair    *repair.Repairer      // nil until the system group has answered
	rebalance *rebalance.Rebalancer // likewise
	lifecycle *lifecycle.Runner     // likewise; nil where rules are not carried out
	scheme    erasure.Scheme
}

// Run runs a server until ctx ends, and then stops it in order: requests under way finish, repair
// ends, replicas and drives close. ready, if not nil, is called once all groups have leaders.
func Run(ctx context.Context, given Config, ready func(Ready) error) (err error) {
	cfg := config{Config: given}
	if err := cfg.validate(); err != nil {
		return err
	}
	if cfg.Domains, err = s3.ParseDomains(cfg.Domains); err != nil {
		return fmt.Errorf("--domain: %w", err)
	}
	tuneMemory(ctx, cfg.MemoryLimit, cfg.fitMemory(cgroup.MemoryLimit(os.DirFS("/"))))
	if err := slowMonitorThread(); err != nil {
		cfg.Logger.Debug("the runtime's monitor thread keeps its pace", "reason", err)
	} else {
		go restWhenIdle(ctx, cfg.Logger)
	}
	if err := openKeyring(&cfg); err != nil {
		return err
	}
	s := &server{cfg: cfg, began: time.Now()}
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	s.giveUp.Store(&giveUp)
	s.abort = giveUp
	defer func() {
		if cause := context.Cause(ctx); errors.Is(cause, errStaleAddress) {
			err = cause
		}
		if err = errors.Join(err, s.ending.stop()); err == nil {
			cfg.Logger.Info("stopped")
		}
	}()
	failed, say, err := s.listen()
	if err != nil {
		return err
	}
	if err := s.open(ctx); err != nil {
		return unlessStopped(ctx, err)
	}
	if say.CA, err = s.certify(); err != nil { // the root key is known now
		return err
	}
	if err := s.join(ctx); err != nil {
		return unlessStopped(ctx, err)
	}
	if err := s.core.meta.Ready(ctx); err != nil {
		return unlessStopped(ctx, err)
	}
	s.giveUp.Store(nil)
	say.Drives, say.Scheme = len(s.core.storage.drives), s.core.scheme
	say.Engine, say.Operator, say.Reviver, say.Lost, say.Rights = s.engine.Load(), s.operator, s.reviver, lost{s}, s.front.rights()
	facts := []any{"address", say.Address, "drives", say.Drives, "scheme", say.Scheme.String(), "version", cfg.Version}
	if say.CA != "" {
		facts = append(facts, "ca", say.CA)
	}
	cfg.Logger.Info("ready", facts...)
	if ready != nil {
		if err := ready(say); err != nil {
			return err
		}
	}
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
		cfg.Logger.Info("stopping; running requests can finish", "within", cfg.ShutdownDelay+cfg.Drain)
		return nil
	}
}

// listen opens the port first, so that /-/live and /-/ready answer while drives are opened.
func (s *server) listen() (failed <-chan error, say Ready, err error) {
	if s.metrics, err = telemetry.New(telemetry.Config{
		Version: s.cfg.Version, Logger: s.cfg.Logger, Drives: s.driveFigures, Groups: s.groupFigures, Repair: s.repairFigures, Lifecycle: s.lifecycleFigures, Events: s.eventFigures, Buckets: s.bucketFigures,
	}); err != nil {
		return nil, Ready{}, err
	}
	if _, err := s.certify(); err != nil {
		return nil, Ready{}, err
	}
	if err := s.metrics.Gauge("holdfast_certificate_expiry_timestamp_seconds", "Unix time at which the certificate for clients expires.", s.certificateEnds); err != nil {
		return nil, Ready{}, err
	}
	inner, err := s.cfg.Sockets.Listen(s.cfg.Address)
	if err != nil {
		return nil, Ready{}, err
	}
	l, err := listen.New(inner, listen.Config{
		TLS: &tls.Config{GetCertificate: s.certificate.get}, MaxConns: clientConns(s.cfg.Logger), Logger: s.cfg.Logger,
	})
	if err != nil {
		return nil, Ready{}, errors.Join(err, inner.Close())
	}
	s.front = &front{domains: s.cfg.Domains, operations: &operations{metrics: s.metrics.Handler(), token: s.cfg.MetricsToken, signIn: s.cfg.SignIn, notReadyFor: s.notReadyFor}}
	s.http = httpServer(s.front, s.cfg.Logger)
	s.http.ConnState = l.ConnState
	s.address = l.Addr().String()
	s.ending[partClients] = s.endClients
	s.front.operations.console = s.newConsole()
	return serveOn(s.http, l), Ready{Address: s.address}, nil
}

// open opens drives and groups.
func (s *server) open(ctx context.Context) error {
	if s.cfg.Network.Enabled() {
		return s.openNode(ctx)
	}
	st, err := openStorage(ctx, &s.cfg, nil)
	if err != nil {
		return err
	}
	return s.openStandalone(st)
}

// begin puts what needs no other node on top of the drives.
func (s *server) begin(c *core, host client.Host) (err error) {
	st := c.storage
	if c.meta, err = client.New(client.Config{Host: host}); err != nil {
		return errors.Join(err, st.close())
	}
	s.cfg.keys.Attach(c.meta)
	config := fanout.Config{Drives: c.drives, Logger: s.cfg.Logger, OnDamage: s.damage, Tell: s.changed, Crowded: s.relieveMemory, BufferLimit: s.cfg.shardBufferBytes}
	if s.network != nil {
		config.Near = func(d id.Drive) bool {
			_, here := st.routes.Drive(d)
			return here
		}
		if s.cfg.Network.ReadCache > 0 {
			if config.Cache, err = cache.New(s.cfg.Network.ReadCache); err != nil {
				return errors.Join(fmt.Errorf("--read-cache (0 turns it off): %w", err), st.close())
			}
		}
	}
	c.fanout, err = fanout.New(config)
	if err != nil {
		return errors.Join(err, st.close())
	}
	if err := shardFigures(s.metrics, c.fanout); err != nil {
		return errors.Join(err, c.fanout.Close(), st.close())
	}
	if err := s.offerRevival(c); err != nil {
		return errors.Join(err, c.fanout.Close(), st.close())
	}
	s.mu.Lock()
	s.core = c
	s.mu.Unlock()
	s.ending[partShards] = func() error {
		s.network.finishWrites()
		return closeShards(c.fanout, s.cfg.Logger)
	}
	s.ending[partDrives] = st.close
	return nil
}

// damage passes a bad shard on to repair, once there is one.
func (s *server) damage(shard node.Shard, d id.Drive, err error) {
	if c := s.running(); c != nil && c.repair != nil {
		c.repair.Damage(shard, d, err)
	}
}

// relieveMemory is called while uploads wait for memory.
func (s *server) relieveMemory() {
	if api := s.api.Load(); api != nil {
		api.EndSlowest()
	}
}

// running is the core, or nil.
func (s *server) running() *core {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.core
}

// join waits for the system group, registers cluster and drives with it, and starts the engine.
func (s *server) join(ctx context.Context) error {
	c := s.core
	if s.network != nil {
		return s.joinNode(ctx)
	}
	if err := c.storage.majorities(ctx); err != nil {
		return err
	}
	scheme, err := c.storage.firstScheme()
	if err != nil { // drives are missing; the cluster's record has it
		scheme = erasure.Scheme{}
	}
	return s.joinStandalone(ctx, scheme)
}

// enroll registers the drives, and starts what works on them when the layout that has them is here. retry
// does something that needs the system group; more runs as long as repair does.
func (s *server) enroll(
	ctx context.Context, members *cluster.Membership,
	retry func(ctx context.Context, what string, try func(context.Context) error) error, more ...func(context.Context),
) error {
	s.register, s.leave = members.Join, members.Leave
	var state cluster.State
	if err := retry(ctx, "the metadata, which needs most nodes", func(ctx context.Context) (err error) {
		state, err = members.Join(ctx)
		return err
	}); err != nil {
		return err
	}
	copies := s.copies(members)
	if err := retry(ctx, "the metadata, which needs most nodes", s.compareCopies(copies, members)); err != nil {
		return err
	}
	if s.cfg.Scheme != (erasure.Scheme{}) && s.cfg.Scheme != state.Scheme {
		return fmt.Errorf("--scheme %s: the cluster has scheme %s, which cannot change; remove --scheme", s.cfg.Scheme, state.Scheme)
	}
	if s.settle != nil { // not before: until the cluster's record is there, only the plan knows the scheme
		if err := s.settle(); err != nil {
			return err
		}
	}
	s.directory.Nudge()
	if err := retry(ctx, "the cluster's layout", func(ctx context.Context) error { return s.directory.WaitLayout(ctx, state.Version) }); err != nil {
		return err
	}
	if err := s.startUpkeep(state, members, append(more, noteStart(copies))...); err != nil {
		return err
	}
	return s.startEngine(state.Scheme)
}

// startUpkeep begins to repair, to rebalance and to carry out lifecycle rules, as the system group says, and to keep
// the drives of this node registered. more runs as long.
func (s *server) startUpkeep(state cluster.State, members *cluster.Membership, more ...func(context.Context)) error {
	if err := s.openAudit(); err != nil {
		return err
	}
	c := s.core
	of := func(ctx context.Context) map[uint32][]id.Drive {
		return upkeep.MembersOf(c.storage.host.Status(ctx).Groups)
	} // all groups are led here
	reading := func(_ context.Context, data []id.Data) ([]id.Data, error) { return s.reading(data), nil }
	if s.network != nil {
		of, reading = s.network.members, s.network.notices.Reading
	}
	r, err := repair.New(repair.Config{
		Metadata: c.meta, Shards: c.fanout, Drives: c.drives, Placer: c.placer, Groups: c.storage.host, ScrubDrive: c.storage.opener.Examine,
		Layout: s.directory, Now: s.cfg.Now, Local: c.storage.routes.All, RepairAfter: s.cfg.Network.RepairAfter,
		ReclaimAfter: s.cfg.ReclaimAfter, Reading: reading, ScrubInterval: s.cfg.ScrubInterval, ReadObjects: s.examine, Doubt: s.doubted, Logger: s.cfg.Logger,
	})
	if err != nil {
		return err
	}
	b, err := rebalance.New(rebalance.Config{
		Metadata: c.meta, Shards: c.fanout, Drives: c.drives, Layout: s.directory, Groups: c.storage.host, Members: of,
		ReclaimAfter: s.cfg.ReclaimAfter, Now: s.cfg.Now, Logger: s.cfg.Logger,
	})
	if err != nil {
		return err
	}
	l, err := s.newLifecycle(c)
	if err != nil {
		return err
	}
	s.mu.Lock()
	c.repair, c.rebalance, c.lifecycle, c.scheme = r, b, l, state.Scheme
	s.mu.Unlock()
	c.storage.opener.SetScheme(state.Scheme)
	more = append(more, r.Run, b.Run, members.Keep)
	if l != nil {
		more = append(more, l.Run)
	}
	s.endsWithin(partUpkeep, inBackground(more...))
	return nil
}

func (s *server) startEngine(scheme erasure.Scheme) error {
	c := s.core
	who, err := s.newAccess()
	if err != nil {
		return err
	}
	s.endsWithin(partAccess, inBackground(who.Run, s.metrics.KeepHistory))
	names := s.cfg.keyNames(who.First().ID)
	keys, masters, err := s.openKeys(c.meta)
	if err != nil {
		return err
	}
	config := object.Config{Metadata: c.meta, Shards: c.fanout, Placer: c.placer, Scheme: scheme, Keys: keys, Now: s.cfg.Now, Logger: s.cfg.Logger,
		Level: func() release.Level { return s.directory.View().Level }}
	if s.network != nil {
		config.BucketChanged = s.network.notices.BucketChanged
	}
	engine, err := object.New(config)
	if err != nil {
		return err
	}
	s.engine.Store(engine)
	s.endsWithin(partEngine, engine.Close)
	operator, err := s.newOperator()
	if err != nil {
		return err
	}
	s.operator = operator
	if err := capacityMetrics(s.metrics, operator); err != nil {
		return err
	}
	receivers, deliver, err := s.newEvents(engine, who, names)
	if err != nil {
		return err
	}
	copies, err := s.newReplicas(engine, receivers)
	if err != nil {
		return err
	}
	if s.logs, err = s.newAccessLogs(); err != nil {
		return err
	}
	api, err := s.newS3(engine, who, names, operator, copies)
	if err != nil {
		return err
	}
	s.api.Store(api)
	s.endsWithin(partAccessLogs, inBackground(func(ctx context.Context) { s.logs.Run(ctx, api.StoreLog) }))
	imports, err := s.newImporter(engine, api, who)
	if err != nil {
		return err
	}
	engine.UseOrigins(imports)
	grows, err := s.newGrowth(engine, operator)
	if err != nil {
		return err
	}
	s.growth.Store(grows)
	jobs := append([]func(context.Context){imports.ServeReads, deliver}, s.shipAudit(receivers)...)
	if len(s.cfg.Data) > 0 {
		jobs = append(jobs, operator.KeepLevel, grows.Run, imports.Run, copies.Run, s.awaitMounts, s.core.storage.watchQuarantine, s.findLostShards)
	}
	if !s.cfg.Bootstrap.IsZero() {
		jobs = append(jobs, s.newBootstrap(engine, api, who).Run)
	}
	s.endsWithin(partJobs, inBackground(jobs...))
	operators, err := admin.New(admin.Config{
		Credentials: who.Lookup, Operates: s.operates, Region: s.cfg.Region, Operator: operator, Revival: s.reviver, Lost: lost{s}, Activity: operator, AuditLogs: operator, Growth: grows, Accounts: who, Buckets: engine, WhoMay: func(ctx context.Context, bucket string) (rights.BucketUsers, error) {
			return api.WhoMay(ctx, who, bucket)
		}, MasterKeys: masters, Secrets: operator, Tokens: who, Imports: imports, Targets: receivers, Replication: copies, Sources: who,
		Secure: func(r *http.Request) bool { _, secure := api.Client(r); return secure }, Private: api.Private, Audit: s.audit, Logger: s.cfg.Logger,
	})
	if err != nil {
		return err
	}
	identities, err := iam.New(iam.Config{Store: who, Client: api.Client, Private: api.Private, Audit: s.audit, Logger: s.cfg.Logger})
	if err != nil {
		return err
	}
	s.front.audit, s.front.client = s.audit, api.Client
	s.front.start(api, operators, identities)
	return nil
}
