// Package durability estimates the probability of losing erasure-coded data within a year, assuming
// that drives and nodes fail independently. For a good scheme, causes outside this model, such as
// bugs, operator errors and site disasters, are more likely than the estimated loss.
//
// A shard is unavailable from the time its drive or node fails until it is rebuilt elsewhere, which
// takes Repair on average. In the steady state, a drive is therefore unavailable with probability u
// = Repair / (Repair + 1/AFR), and the same holds for a node. Data is lost when a failure makes
// more than m of its k+m shards unavailable. The loss rate is a sum over all states with at most m
// unavailable shards. Each term is the probability of the state times the rate of the failures that
// would exceed m. For drive failures alone, this gives the standard formula
//
//	rate = C(n, m) · u^m · (1−u)^(n−m) · (n−m) · AFR, n = k+m
//
// When losses are rare, this equals 1/MTTDL of the Markov model with parallel repair. For m = 1 it
// is n(n−1)·AFR²·Repair.
package durability

import (
	"errors"
	"math"
	"time"

	"holdfast/erasure"
)

// Year is the time unit of all failure rates.
const Year = 365 * 24 * time.Hour

// Cluster describes the cluster whose durability is estimated.
type Cluster struct {
	Scheme erasure.Scheme
	Drives int // at least k+m
	Nodes  int // drives, and the shards of each object, are spread evenly over the nodes
	// AFR is the annualized failure rate of a drive as a fraction, for example 0.015 for 1.5%.
	AFR float64
	// NodeAFR is the annualized rate at which a node fails with all of its drives. If it is zero,
	// node failures are ignored.
	NodeAFR float64
	// Repair is the mean time from a failure until full redundancy is restored.
	Repair time.Duration
	// Objects is the number of objects that are too large to be stored inline. The drives of each
	// object are chosen independently.
	Objects float64
}

// Estimate holds the probabilities of data loss within one year.
type Estimate struct {
	Object float64 // probability of losing a specific object
	Any    float64 // probability of losing at least one object
}

// Estimate returns the annual loss probabilities for c.
func (c *Cluster) Estimate() (Estimate, error) {
	n, m := c.Scheme.K+c.Scheme.M, c.Scheme.M
	switch {
	case c.Scheme.K < 1 || m < 0:
		return Estimate{}, errors.New("durability: the scheme needs at least one data shard")
	case c.Drives < n:
		return Estimate{}, errors.New("durability: the shard count exceeds the drive count; use more drives or a scheme with fewer shards")
	case c.Nodes < 1 || c.Nodes > c.Drives:
		return Estimate{}, errors.New("durability: the number of nodes must be between 1 and the number of drives")
	case !(c.AFR > 0 && c.AFR < 10) || !(c.NodeAFR >= 0 && c.NodeAFR < 10) || c.Repair <= 0 || !(c.Objects >= 1):
		return Estimate{}, errors.New("durability: failure rates, repair time and number of objects must be positive")
	}
	rate := c.objectLossRate(spreadEvenly(n, c.Nodes), m)
	e := Estimate{Object: annualProbability(rate)}
	e.Any = annualProbability(min(rate*c.Objects, c.anyObjectLossRate(n, m)+c.nodeFailureLossRate(rate, n, m)*c.Objects))
	return e, nil
}

// annualProbability converts a rate per year to the probability of at least one event in a year.
func annualProbability(rate float64) float64 { return -math.Expm1(-rate) }

// spreadEvenly distributes n items over the bins and returns the count in each non-empty bin.
func spreadEvenly(n, bins int) []int {
	out := make([]int, min(n, bins))
	for i := range n {
		out[i%len(out)]++
	}
	return out
}

// unavailability returns the fraction of time that a component is down, given its annual failure
// rate.
func (c *Cluster) unavailability(rate float64) float64 {
	repair := float64(c.Repair) / float64(Year)
	return repair * rate / (1 + repair*rate)
}

// objectLossRate returns the annual rate at which an object loses more than m shards.
// shardsPerNode[i] is the number of the object's shards on node i.
func (c *Cluster) objectLossRate(shardsPerNode []int, m int) (rate float64) {
	u, v := c.unavailability(c.AFR), c.unavailability(c.NodeAFR)
	for i, s := range shardsPerNode {
		others := []float64{1} // probabilities that 0, 1, … shards on the other nodes are unavailable
		for j, o := range shardsPerNode {
			if j != i {
				others = convolve(others, nodeLossDistribution(o, u, v))
			}
		}
		for localDown := range s + 1 { // number of failed drives on this node while it is up
			state := (1 - v) * binomial(s, localDown, u)
			for remoteDown, p := range others {
				if localDown+remoteDown > m {
					break // the data is already lost in this state
				}
				if localDown+remoteDown == m {
					rate += state * p * float64(s-localDown) * c.AFR
				}
				if remoteDown+s > m {
					rate += state * p * c.NodeAFR
				}
			}
		}
	}
	return rate
}

// nodeLossDistribution returns the probability distribution of the number of unavailable shards on
// one node. Element i is the probability that exactly i shards are unavailable. driveDown is the
// probability that a drive is down, and nodeDown is the same for a node.
func nodeLossDistribution(shards int, driveDown, nodeDown float64) []float64 {
	out := make([]float64, shards+1)
	for i := range out {
		out[i] = (1 - nodeDown) * binomial(shards, i, driveDown)
	}
	out[shards] += nodeDown
	return out
}

func convolve(a, b []float64) []float64 {
	out := make([]float64, len(a)+len(b)-1)
	for i, x := range a {
		for j, y := range b {
			out[i+j] += x * y
		}
	}
	return out
}

// anyObjectLossRate returns the annual rate at which at least one object loses more than m shards.
// It considers only drive failures.
func (c *Cluster) anyObjectLossRate(n, m int) (rate float64) {
	u := c.unavailability(c.AFR)
	// Compute the probability that a set of m+1 drives holds m+1 shards of a given object. Then
	// compute the probability that this is true for at least one object.
	one := math.Exp(logChoose(n, m+1) - logChoose(c.Drives, m+1))
	some := -math.Expm1(c.Objects * math.Log1p(-min(one, 1-1e-16)))
	for j := m; j < c.Drives; j++ {
		sets := math.Exp(logChoose(j, m)) // number of sets of m+1 failed drives that the next failure creates
		lost := -math.Expm1(sets * math.Log1p(-min(some, 1-1e-16)))
		rate += binomial(c.Drives, j, u) * float64(c.Drives-j) * c.AFR * lost
	}
	return rate
}

// nodeFailureLossRate returns the part of an object's loss rate that is due to node failures.
func (c *Cluster) nodeFailureLossRate(totalRate float64, n, m int) float64 {
	if c.NodeAFR == 0 {
		return 0
	}
	alone := *c
	alone.NodeAFR = 0
	return max(0, totalRate-alone.objectLossRate(spreadEvenly(n, c.Nodes), m))
}

// binomial returns the probability of i successes in n trials with success probability p.
func binomial(n, i int, p float64) float64 {
	switch {
	case p == 0 && i == 0:
		return 1
	case p == 0:
		return 0
	}
	return math.Exp(logChoose(n, i) + float64(i)*math.Log(p) + float64(n-i)*math.Log1p(-p))
}

func logChoose(n, k int) float64 {
	a, _ := math.Lgamma(float64(n + 1))
	b, _ := math.Lgamma(float64(k + 1))
	c, _ := math.Lgamma(float64(n - k + 1))
	return a - b - c
}
