package telemetry

import (
	"cmp"
	"errors"
	"log/slog"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Config holds the callbacks that supply metrics at each scrape. If a callback is nil, its metrics
// are omitted.
type Config struct {
	// Version is the value of the version label of holdfast_build_info.
	Version string
	// Drives returns the state of the drives. It must not block on disk I/O.
	Drives func() []Drive
	// Groups returns the metadata groups as this process sees them.
	Groups func() []Group
	// Repair returns the repair and scrub stats.
	Repair func() Repair
	// Lifecycle returns the lifecycle stats.
	Lifecycle func() Lifecycle
	// Events returns the delivery stats by target.
	Events func() map[string]Events
	// Buckets returns the usage of each bucket. It returns an empty list if another node is
	// responsible for aggregating bucket usage.
	Buckets func() []Bucket
	// Logger receives scrape errors.
	Logger *slog.Logger
}

func (c *Config) validate() error {
	if c.Logger == nil {
		return errors.New("telemetry: Config.Logger is required")
	}
	c.Version = cmp.Or(c.Version, "unknown")
	return nil
}

// Metrics holds the process's registry and the request counters.
type Metrics struct {
	registry *prometheus.Registry
	logger   *slog.Logger
	requests *requestCollector
	history  history
	load     loadMonitor
}

// New creates a registry and registers the configured collectors.
func New(cfg Config) (*Metrics, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	m := &Metrics{registry: prometheus.NewRegistry(), logger: cfg.Logger, requests: newRequestCollector()}
	build := prometheus.NewGauge(prometheus.GaugeOpts{
		Name:        "holdfast_build_info",
		Help:        "Always 1. The version label holds the program version.",
		ConstLabels: prometheus.Labels{"version": cfg.Version},
	})
	build.Set(1)
	all := []prometheus.Collector{
		build,
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		m.requests,
	}
	if cfg.Drives != nil {
		all = append(all, driveCollector(cfg.Drives))
	}
	if cfg.Groups != nil {
		all = append(all, groupCollector(cfg.Groups))
	}
	if cfg.Repair != nil {
		all = append(all, repairCollector(cfg.Repair))
	}
	if cfg.Lifecycle != nil {
		all = append(all, lifecycleCollector(cfg.Lifecycle))
	}
	if cfg.Events != nil {
		all = append(all, eventsCollector(cfg.Events))
	}
	if cfg.Buckets != nil {
		all = append(all, bucketCollector(cfg.Buckets))
	}
	for _, c := range all {
		if err := m.registry.Register(c); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// Observe records the operation, HTTP status, duration and body sizes of a finished S3 request. The
// operation must be a name from the router's table. Observe is safe for concurrent use. It
// allocates only the first time that it sees a combination of operation and status.
func (m *Metrics) Observe(op string, code int, seconds float64, bytesIn, bytesOut int64) {
	m.requests.observe(op, code, seconds, bytesIn, bytesOut)
}

// RegisterCounter adds a counter. The read callback is called at each scrape to obtain its value.
func (m *Metrics) RegisterCounter(name, help string, read func() float64) error {
	return m.registry.Register(prometheus.NewCounterFunc(prometheus.CounterOpts{Name: name, Help: help}, read))
}

// RegisterGauge adds a gauge. The read callback is called at each scrape to obtain its value.
func (m *Metrics) RegisterGauge(name, help string, read func() float64) error {
	return m.registry.Register(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, read))
}

// maxScrapes limits concurrent scrapes, because each one gathers all metrics.
const maxScrapes = 4

// Handler returns a handler that serves the metrics in the Prometheus text format. The caller is
// responsible for authorization.
func (m *Metrics) Handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{
		ErrorLog:            slog.NewLogLogger(m.logger.Handler(), slog.LevelError),
		MaxRequestsInFlight: maxScrapes,
	})
}
