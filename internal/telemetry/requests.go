package telemetry

import (
	"maps"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// MaxSeries is the maximum number of combinations of operation and status code that are tracked. It
// prevents memory exhaustion if a bug produces arbitrary operation names.
const MaxSeries = 1024

// latencyBuckets holds the upper bounds of the latency histogram, in seconds. They cover everything
// from an in-memory response to the largest upload. Each bound is about 2.5 times the previous one.
var latencyBuckets = []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300}

// seriesKey identifies a set of request metrics.
type seriesKey struct {
	op   string
	code int
}

// seriesMetrics caches the metrics of one series, because looking them up by label costs more than
// recording an observation.
type seriesMetrics struct {
	count    prometheus.Counter
	latency  prometheus.Observer
	received prometheus.Counter
	sent     prometheus.Counter
}

// requestCollector counts S3 requests. Its map is copy-on-write, so readers need no lock.
type requestCollector struct {
	known   atomic.Pointer[map[seriesKey]*seriesMetrics]
	writeMu sync.Mutex // held while replacing known

	count    *prometheus.CounterVec
	latency  *prometheus.HistogramVec
	received *prometheus.CounterVec
	sent     *prometheus.CounterVec
}

func newRequestCollector() *requestCollector {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Namespace: "holdfast", Subsystem: "s3", Name: name, Help: help}, labels)
	}
	r := &requestCollector{
		count:    counter("requests_total", "S3 requests by operation and HTTP status.", "operation", "code"),
		received: counter("received_bytes_total", "Bytes of request bodies.", "operation"),
		sent:     counter("sent_bytes_total", "Bytes of response bodies.", "operation"),
		latency: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Namespace: "holdfast", Subsystem: "s3", Name: "request_seconds",
			Help:    "Seconds from the first byte of a request to the last byte of its response.",
			Buckets: latencyBuckets,
		}, []string{"operation"}),
	}
	r.known.Store(&map[seriesKey]*seriesMetrics{})
	return r
}

func (r *requestCollector) observe(op string, code int, seconds float64, bytesIn, bytesOut int64) {
	c := (*r.known.Load())[seriesKey{op, code}]
	if c == nil {
		c = r.addSeries(seriesKey{op, code})
	}
	c.count.Inc()
	c.latency.Observe(seconds)
	if bytesIn > 0 {
		c.received.Add(float64(bytesIn))
	}
	if bytesOut > 0 {
		c.sent.Add(float64(bytesOut))
	}
}

// addSeries creates and caches the metrics of a new series.
func (r *requestCollector) addSeries(key seriesKey) *seriesMetrics {
	r.writeMu.Lock()
	defer r.writeMu.Unlock()
	old := *r.known.Load()
	if c := old[key]; c != nil {
		return c
	}
	if len(old) >= MaxSeries {
		key = seriesKey{op: "other"}
		if c := old[key]; c != nil {
			return c
		}
	}
	code := "other"
	if key.code != 0 {
		code = strconv.Itoa(key.code)
	}
	c := &seriesMetrics{
		count:    r.count.WithLabelValues(key.op, code),
		latency:  r.latency.WithLabelValues(key.op),
		received: r.received.WithLabelValues(key.op),
		sent:     r.sent.WithLabelValues(key.op),
	}
	next := make(map[seriesKey]*seriesMetrics, len(old)+1)
	maps.Copy(next, old)
	next[key] = c
	r.known.Store(&next)
	return c
}

// Describe implements prometheus.Collector.
func (r *requestCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, c := range r.vectors() {
		c.Describe(ch)
	}
}

// Collect implements prometheus.Collector.
func (r *requestCollector) Collect(ch chan<- prometheus.Metric) {
	for _, c := range r.vectors() {
		c.Collect(ch)
	}
}

func (r *requestCollector) vectors() []prometheus.Collector {
	return []prometheus.Collector{r.count, r.latency, r.received, r.sent}
}
