package roster

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// MaxGreeting is the maximum size of an encoded Greeting in bytes. It is enough for maxHolders
// processes with the longest names and addresses.
const MaxGreeting = 4 << 20

// Process is one run of a node.
type Process struct {
	ID      string `json:"id"` // random, and never stored
	Node    string `json:"node"`
	Name    string `json:"name"`
	Address string `json:"address"` // advertised peer address
	Storage bool   `json:"storage"` // a front node has no stored identity that could be copied
}

func (p Process) String() string {
	return fmt.Sprintf("node %s at %s", cmp.Or(p.Name, p.Node), p.Address)
}

// Greeting describes a process and its roster to a peer.
type Greeting struct {
	Self       Process   `json:"self"`
	Cluster    string    `json:"cluster"` // empty until the node has found its cluster
	Started    time.Time `json:"started"`
	Ready      bool      `json:"ready"` // the process has registered with a metadata quorum
	Withdrawn  bool      `json:"withdrawn"`
	Introduced bool      `json:"introduced"` // set only by the dialer; see Roster.Introduces
	Holders    []Process `json:"holders"`
	// GreetOnly is set by a dialer that closes the connection after the handshake.
	GreetOnly bool `json:"greet_only,omitempty"`
	// From is the local IP address of the dialer's socket. It differs from the source behind NAT.
	From string `json:"from,omitempty"`
	// Relay is the address of the node through which the dialer has connected, if any.
	Relay string `json:"relay,omitempty"`
	// Nonce identifies the handshake, and is set only by the dialer. Dialing lists the nonces of the
	// process's handshakes in progress.
	Nonce   string   `json:"nonce,omitempty"`
	Dialing []string `json:"dialing,omitempty"`
}

// ParseGreeting decodes and validates a Greeting.
func ParseGreeting(b []byte) (g Greeting, err error) {
	if err := json.Unmarshal(b, &g); err != nil {
		return Greeting{}, fmt.Errorf("roster: parse a greeting: %w", err)
	}
	incomplete := func(p Process) bool { return p.ID == "" || p.Node == "" }
	if len(g.Holders) > maxHolders || incomplete(g.Self) || slices.ContainsFunc(g.Holders, incomplete) {
		return Greeting{}, fmt.Errorf("roster: a greeting must list at most %d processes, each with a process ID and a node ID", maxHolders)
	}
	return g, nil
}

// precedes reports whether g started before other. The order is total, so only one of two starting
// processes withdraws.
func (g Greeting) precedes(other Greeting) bool {
	return cmp.Or(g.Started.Compare(other.Started), cmp.Compare(g.Self.ID, other.Self.ID)) < 0
}
