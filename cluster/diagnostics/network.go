package diagnostics

import (
	"cmp"
	"context"
	"crypto/rand"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"holdfast/internal/kind"
	"holdfast/internal/quantity"
)

const (
	// pingCount is the number of round trips per link. The first one may have to connect.
	pingCount = 5
	// maxRounds limits the number of peers that a node sends to, and so the time of the step. It
	// covers every link in a cluster of eight nodes.
	maxRounds = 7
	// minRoundTime lets TCP reach its rate on a local network.
	minRoundTime = 250 * time.Millisecond
	// roundGracePeriod is how long a round may take beyond its duration.
	roundGracePeriod = 3 * time.Second
	// Messages double from minMessage to maxMessage bytes, so that some arrive even on a slow link.
	minMessage, maxMessage = 16 << 10, 1 << 20
	// messagesInFlight keeps a link busy while responses travel back.
	messagesInFlight = 4
)

type sendRequest struct {
	To       string        `json:"to"` // node ID
	Duration time.Duration `json:"duration"`
}

// testNetwork measures the round trip of every idle link. It then measures the rates in rounds, in
// each of which every node sends to one node and receives from one.
func (n *Node) testNetwork(ctx context.Context, nodes []member, o Options, report *Report) {
	if len(nodes) < 2 {
		return
	}
	var ids []string
	for _, m := range nodes {
		ids = append(ids, m.ID)
	}
	links := concurrently(nodes, func(from member) []LinkResult { // indexed by sender and receiver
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
		var senders errgroup.Group
		for from := range nodes {
			to := (from + round + 1) % len(nodes)
			if link := &links[from][to]; link.Error == "" {
				senders.Go(func() error {
					rate, err := sendMethod().call(ctx, n, nodes[from], duration+roundGracePeriod, sendRequest{ids[to], duration})
					link.Rate, link.Error = rate, describeFailure(err)
					return nil
				})
			}
		}
		_ = senders.Wait()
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

// pingMethod measures the round trip to each of the nodes with the given IDs.
func pingMethod() method[[]string, []LinkResult] {
	return exclusiveMethod("Ping", func(n *Node, ctx context.Context, ids []string) ([]LinkResult, error) {
		ctx, cancel := context.WithTimeout(ctx, gracePeriod)
		defer cancel()
		all := members(n.cfg.View())
		return concurrently(ids, func(nodeID string) LinkResult {
			peer, err := findMember(all, nodeID)
			var samples []time.Duration
			for err == nil && !peer.view.Local && len(samples) < pingCount {
				start := time.Now()
				if _, err = n.invoke(ctx, peer, methodDiscard, nil); err == nil {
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
		payload := make([]byte, maxMessage)
		rand.Read(payload) // incompressible
		ctx, cancel := context.WithTimeout(ctx, q.Duration+roundGracePeriod/2)
		defer cancel()
		var sent atomic.Int64
		var senders errgroup.Group
		start := time.Now()
		for range messagesInFlight {
			senders.Go(func() error {
				for size := minMessage; size == minMessage || time.Since(start) < q.Duration; size = min(2*size, maxMessage) {
					if _, err := n.invoke(ctx, peer, methodDiscard, payload[:size]); err != nil {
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
