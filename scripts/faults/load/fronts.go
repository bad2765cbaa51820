package load

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// Front is a node that clients send requests to.
type Front struct {
	Name, Address string
	transport     *http.Transport
	core          *minio.Core
}

// Core returns an S3 client for the node. The client does not retry failed requests.
func (f *Front) Core() *minio.Core { return f.core }

// HTTPClient returns a client for the node's endpoints outside the S3 API.
func (f *Front) HTTPClient() *http.Client { return &http.Client{Transport: f.transport} }

// Condition is the health of a node. The code that injects faults sets it.
type Condition int

// Node conditions.
const (
	Healthy      Condition = iota
	Partitioned            // running but isolated from its peers; must respond, possibly with an error
	Unresponsive           // killed, stopped or paused; no response is expected
	Absent                 // not started yet, or shut down
	Stopping               // shutting down; must finish the requests in flight
)

// ClientConfig holds the credentials and TLS settings for connecting to nodes.
type ClientConfig struct {
	User, Password string
	Roots          *x509.CertPool
	// ServerName is the name to verify in certificates. If empty, each node's address is used.
	ServerName string
}

// Fronts tracks the nodes that clients can use, and the condition of each node.
type Fronts struct {
	clientConfig ClientConfig
	mu           sync.Mutex
	all          []*Front
	conditions   map[*Front]Condition
	outages      []outage
	next         int
}

// An outage records a past period during which a node was not healthy.
type outage struct {
	front     *Front
	condition Condition
	until     time.Time
}

// NewFronts returns an empty set of nodes.
func NewFronts(cfg ClientConfig) *Fronts {
	return &Fronts{clientConfig: cfg, conditions: map[*Front]Condition{}}
}

const dialTimeout = 2 * time.Second

// Add registers a node and returns it. If the name is already registered, it returns the existing
// node.
func (f *Fronts) Add(name, address string) (*Front, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := slices.IndexFunc(f.all, func(x *Front) bool { return x.Name == name }); i >= 0 {
		return f.all[i], nil
	}
	x := &Front{Name: name, Address: address, transport: &http.Transport{
		DialContext:         (&net.Dialer{Timeout: dialTimeout}).DialContext,
		TLSClientConfig:     &tls.Config{RootCAs: f.clientConfig.Roots, ServerName: f.clientConfig.ServerName},
		TLSHandshakeTimeout: attemptTimeout(), MaxIdleConnsPerHost: 64, DisableCompression: true,
	}}
	client, err := minio.New(address, &minio.Options{
		Creds: credentials.NewStaticV4(f.clientConfig.User, f.clientConfig.Password, ""), Secure: true, Transport: x.transport, MaxRetries: 1, Region: "us-east-1",
	})
	if err != nil {
		return nil, fmt.Errorf("load: create client for %s: %w", name, err)
	}
	x.core = &minio.Core{Client: client}
	f.all = append(f.all, x)
	return x, nil
}

// All returns all nodes, regardless of their condition.
func (f *Fronts) All() []*Front {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.all)
}

// SetCondition records the condition of the named node. If the node is unresponsive or absent,
// SetCondition also closes the idle connections to it.
func (f *Fronts) SetCondition(name string, condition Condition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, x := range f.all {
		if x.Name == name {
			if prev := f.conditions[x]; prev != Healthy {
				f.outages = append(f.outages, outage{x, prev, time.Now()})
			}
			f.conditions[x] = condition
			if condition == Unresponsive || condition == Absent {
				x.transport.CloseIdleConnections()
			}
		}
	}
}

// worstConditionSince returns the worst condition that a node has been in since the given time.
// Callers use it to decide whether the failure of a request that started at that time is
// acceptable.
func (f *Fronts) worstConditionSince(node *Front, begin time.Time) Condition {
	f.mu.Lock()
	defer f.mu.Unlock()
	how := f.conditions[node]
	for i := len(f.outages) - 1; i >= 0 && f.outages[i].until.After(begin); i-- {
		if f.outages[i].front == node {
			how = worseCondition(how, f.outages[i].condition)
		}
	}
	return how
}

// condition returns the current condition of a node.
func (f *Fronts) condition(node *Front) Condition {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.conditions[node]
}

// Next returns the next healthy node in round-robin order, or any node if none is healthy.
func (f *Fronts) Next() *Front {
	f.mu.Lock()
	defer f.mu.Unlock()
	for range f.all {
		f.next++
		if x := f.all[f.next%len(f.all)]; f.conditions[x] == Healthy {
			return x
		}
	}
	f.next++
	return f.all[f.next%len(f.all)]
}

// healthy returns all healthy nodes.
func (f *Fronts) healthy() []*Front {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.all), func(x *Front) bool { return f.conditions[x] != Healthy })
}

// RandomRunning returns a random node that is healthy or partitioned. If there is no such node, it
// returns an arbitrary node.
func (f *Fronts) RandomRunning(r *rand.Rand) *Front {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, i := range r.Perm(len(f.all)) {
		if how := f.conditions[f.all[i]]; how == Healthy || how == Partitioned {
			return f.all[i]
		}
	}
	return f.all[r.IntN(len(f.all))]
}

// AllExcept returns all nodes except the given one.
func (f *Fronts) AllExcept(excluded *Front) []*Front {
	return slices.DeleteFunc(f.All(), func(other *Front) bool { return other == excluded })
}

// HealthyExcept returns all healthy nodes except the given one.
func (f *Fronts) HealthyExcept(excluded *Front) []*Front {
	return slices.DeleteFunc(f.healthy(), func(other *Front) bool { return other == excluded })
}

// firstFaulty returns the first partitioned or unresponsive node, or nil if there is none.
func (f *Fronts) firstFaulty() *Front {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, x := range f.all {
		if how := f.conditions[x]; how == Partitioned || how == Unresponsive {
			return x
		}
	}
	return nil
}

// waitHealthy waits until at least one node is healthy.
func (f *Fronts) waitHealthy(ctx context.Context) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if x := f.Next(); f.condition(x) == Healthy {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}
