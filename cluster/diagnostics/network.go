package diagnostics

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/internal/kind"
	"holdfast/internal/quantity"
)

const (
	// pingCount is the number of round trips per link. The first may include connection setup.
	pingCount = 5
	// maxRounds is the maximum number of peers that each node sends to, which limits the duration
	// of the step. Seven rounds cover every link in an eight-node cluster.
	maxRounds = 7
	// minRoundTime is the minimum duration of a round. It is long enough for TCP to reach full
	// throughput on a local network.
	minRoundTime = 250 * time.Millisecond
	// roundGracePeriod is how long a round may take beyond its duration.
	roundGracePeriod = 3 * time.Second
	// The message size doubles from minMessageSize to maxMessageSize bytes, so that some messages
	// arrive in time even on a slow link.
	minMessageSize, maxMessageSize = 16 << 10, 1 << 20
	// messagesInFlight is the number of concurrent messages per link. Sending several keeps the
	// link busy while responses are in transit.
	messagesInFlight = 4
)

type sendRequest struct {
	To       string        `json:"to"` // node ID
	Duration time.Duration `json:"duration"`
}

// testNetwork measures the round-trip time of every link while the network is idle. It then
// measures throughput in rounds. In each round, every node sends to one peer and receives from one
// peer.
func (n *Node) testNetwork(ctx context.Context, nodes []member, o Options, report *Report) {
	if len(nodes) < 2 {
		return
	}
	var ids []string
	for _, m := range nodes {
		ids = append(ids, m.ID)
	}
	links := mapConcurrently(nodes, func(from member) []LinkResult { // indexed by sender and receiver
		row, err := pingMethod().call(ctx, n, from, 2*gracePeriod, ids)
		if err != nil || len(row) != len(nodes) {
			row = slices.Repeat([]LinkResult{{Error: cmp.Or(describeFailure(err), "invalid response")}}, len(nodes))
		}
		for i := range row {
			row[i].From, row[i].To = from.Name, nodes[i].Name
		}
		return row
	})
	rounds := min(len(nodes)-1, maxRounds)
	duration := max(o.Duration/time.Duration(rounds), minRoundTime)
	for round := range rounds {
		var senders sync.WaitGroup
		for from := range nodes {
			to := (from + round + 1) % len(nodes)
			if link := &links[from][to]; link.Error == "" {
				senders.Go(func() {
					rate, err := sendMethod().call(ctx, n, nodes[from], duration+roundGracePeriod, sendRequest{ids[to], duration})
					link.Rate, link.Error = rate, describeFailure(err)
				})
			}
		}
		senders.Wait()
	}
	for from, row := range links {
		report.Links = append(report.Links, slices.Delete(row, from, from+1)...)
	}
}

func findMember(all []member, nodeID string) (member, error) {
	i := slices.IndexFunc(all, func(m member) bool { return m.ID == nodeID })
	if i < 0 {
		return member{}, kind.New(kind.NotFound, "node %q does not exist", nodeID)
	}
	return all[i], nil
}

// pingMethod returns the RPC that measures the round-trip time to the nodes with the given IDs.
func pingMethod() method[[]string, []LinkResult] {
	return exclusiveMethod("Ping", func(n *Node, ctx context.Context, ids []string) ([]LinkResult, error) {
		ctx, cancel := context.WithTimeout(ctx, gracePeriod)
		defer cancel()
		all := members(n.cfg.View())
		return mapConcurrently(ids, func(nodeID string) LinkResult {
			peer, err := findMember(all, nodeID)
			var samples []time.Duration
			for err == nil && !peer.view.Local && len(samples) < pingCount {
				start := time.Now()
				if err = n.discard(ctx, peer, nil); err == nil {
					samples = append(samples, time.Since(start))
				}
			}
			if len(samples) == 0 {
				return LinkResult{Error: describeFailure(err)}
			}
			return LinkResult{RoundTrip: median(samples)}
		}), nil
	})
}

// sendMethod returns the RPC that measures the rate at which a node can send to a peer.
func sendMethod() method[sendRequest, int64] {
	return exclusiveMethod("Send", func(n *Node, ctx context.Context, q sendRequest) (int64, error) {
		peer, err := findMember(members(n.cfg.View()), q.To)
		if err != nil {
			return 0, err
		}
		payload := make([]byte, maxMessageSize)
		rand.Read(payload) // incompressible
		ctx, cancel := context.WithTimeout(ctx, q.Duration+roundGracePeriod/2)
		defer cancel()
		var sent atomic.Int64
		var senders errgroup.Group
		start := time.Now()
		for range messagesInFlight {
			senders.Go(func() error {
				for size := minMessageSize; size == minMessageSize || time.Since(start) < q.Duration; size = min(2*size, maxMessageSize) {
					if err := n.discard(ctx, peer, payload[:size]); err != nil {
						return err
					}
					sent.Add(int64(size))
				}
				return nil
			})
		}
		if err := senders.Wait(); err != nil && (ctx.Err() == nil || sent.Load() == 0) {
			return 0, err
		}
		return quantity.PerSecond(sent.Load(), time.Since(start)), nil
	})
}
