package durability

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"holdfast/erasure"
	"holdfast/internal/testsupport/slowtest"
)

func assertNear(t *testing.T, what string, got, want, tolerance float64) {
	t.Helper()
	if math.IsNaN(got) || math.Abs(got-want) > tolerance*want {
		t.Errorf("%s: %.4g, want %.4g within %.0f %%", what, got, want, 100*tolerance)
	}
}

func mustEstimate(t *testing.T, c Cluster) Estimate {
	t.Helper()
	e, err := c.Estimate()
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// TestEstimateMatchesStandardFormula checks that a scheme with one parity shard has
// n(n-1)·AFR²·Repair losses per year.
func TestEstimateMatchesStandardFormula(t *testing.T) {
	c := Cluster{Scheme: erasure.Scheme{K: 4, M: 1}, Drives: 5, Nodes: 5, AFR: 0.02, Repair: 24 * time.Hour, Objects: 1}
	assertNear(t, "4+1", mustEstimate(t, c).Object, 5*4*0.02*0.02/365, 0.01)
	c.Scheme, c.Drives = erasure.Scheme{K: 1}, 5
	assertNear(t, "one copy", mustEstimate(t, c).Object, 0.02, 0.02)
}

// TestLossRateMatchesSimulation compares the model with a simulation of drives and nodes that fail
// frequently.
func TestLossRateMatchesSimulation(t *testing.T) {
	slowtest.Integration(t)
	for _, c := range []Cluster{
		{Scheme: erasure.Scheme{K: 4, M: 2}, Drives: 6, Nodes: 6, AFR: 2, Repair: Year / 100, Objects: 1},
		{Scheme: erasure.Scheme{K: 4, M: 2}, Drives: 6, Nodes: 3, AFR: 1, NodeAFR: 0.5, Repair: Year / 50, Objects: 1},
		{Scheme: erasure.Scheme{K: 5, M: 3}, Drives: 8, Nodes: 4, AFR: 1, NodeAFR: 1, Repair: Year / 50, Objects: 1},
	} {
		shards := spreadEvenly(c.Scheme.K+c.Scheme.M, c.Nodes)
		assertNear(t, c.Scheme.String(), c.objectLossRate(shards, c.Scheme.M), simulate(&c, shards, 400_000), 0.1)
	}
}

// simulate runs the given number of failure and repair events and returns the losses per year. The
// cluster is reset to full health after each loss.
func simulate(c *Cluster, shards []int, events int) float64 {
	r := rand.New(rand.NewPCG(1, 2))
	node := make([]bool, len(shards)) // whether each node is down
	down := make([]int, len(shards))  // number of failed drives on each node
	repair := float64(Year) / float64(c.Repair)
	years, losses := 0.0, 0
	for range events {
		type event struct {
			rate float64
			do   func()
		}
		var all []event
		sum, away := 0.0, 0
		add := func(rate float64, do func()) {
			if rate > 0 {
				all, sum = append(all, event{rate, do}), sum+rate
			}
		}
		for i := range shards {
			if node[i] {
				add(repair, func() { node[i] = false })
			} else {
				add(c.NodeAFR, func() { node[i] = true })
			}
			// As in the model, drives fail and are repaired regardless of the state of their node.
			add(float64(shards[i]-down[i])*c.AFR, func() { down[i]++ })
			add(float64(down[i])*repair, func() { down[i]-- })
		}
		years += r.ExpFloat64() / sum
		at := r.Float64() * sum
		for _, e := range all {
			if at -= e.rate; at < 0 {
				e.do()
				break
			}
		}
		for i := range shards {
			if node[i] {
				away += shards[i]
			} else {
				away += down[i]
			}
		}
		if away > c.Scheme.M {
			losses++
			clear(node)
			clear(down)
		}
	}
	return float64(losses) / years
}

// TestLossProbabilityGrowsWithObjectCount checks that the probability of any loss approaches the
// probability that m+1 drives are down at the same time.
func TestLossProbabilityGrowsWithObjectCount(t *testing.T) {
	c := Cluster{Scheme: erasure.Scheme{K: 8, M: 4}, Drives: 48, Nodes: 8, AFR: 0.015, Repair: 12 * time.Hour, Objects: 1}
	one := mustEstimate(t, c)
	assertNear(t, "single object", one.Any, one.Object, 0.01)
	last := one.Any
	for c.Objects = 1e3; c.Objects < 1e13; c.Objects *= 1e3 {
		e := mustEstimate(t, c)
		if e.Any < last || e.Any > 1 || e.Any > 1.01*c.Objects*e.Object {
			t.Errorf("%.0g objects: %.3g after %.3g", c.Objects, e.Any, last)
		}
		last = e.Any
	}
	u := c.unavailability(c.AFR)
	assertNear(t, "every set of five drives shares an object", last, binomial(48, 4, u)*44*c.AFR, 0.01)
}
