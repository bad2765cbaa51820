package sim

import "time"

// Filter is a set of rules that drop packets on one direction of a link. TCP delivers the dropped
// data as soon as the filter is removed.
type Filter uint8

// Rules of a Filter.
const (
	// DropAll drops every packet. TCP then stalls in both directions, because it needs
	// acknowledgments.
	DropAll Filter = 1 << iota
	// DropConnections stalls the TCP connections that the sender has opened or opens, like a
	// firewall.
	DropConnections
	// DropLargePackets drops packets with more than maxSmallPayload bytes, like a wrong MTU.
	DropLargePackets
	// DropUDP drops gossip packets.
	DropUDP
	// DropRandom drops packets at randomLossRate. TCP retransmits them after a delay.
	DropRandom
)

const (
	// defaultSegmentSize is the payload of a full TCP packet, and maxSmallPayload is the largest
	// payload that passes DropLargePackets. Both are in bytes.
	defaultSegmentSize, maxSmallPayload = 1448, 1348
	randomLossRate                      = 0.05
	// synTimeout and dataTimeout are the first retransmission timeouts of Linux.
	synTimeout, dataTimeout = time.Second, 200 * time.Millisecond
)

// path holds the properties that both directions of a connection share.
type path struct {
	dialed      link // from the host that opened the connection
	segmentSize int
}

// SetFilter adds or removes rules for the packets from one host to another.
func (n *Network) SetFilter(from, to string, rules Filter, enabled bool) {
	n.updateLinks(func() {
		if enabled {
			n.filters[link{from, to}] |= rules
		} else {
			n.filters[link{from, to}] &^= rules
		}
	})
}

// drops reports whether the link has any of the rules. n.mu must be held, as for all methods below.
func (n *Network) drops(route link, rules Filter) bool { return n.filters[route]&rules != 0 }

// blocksConnections reports whether the connections that are opened along the link are stalled.
func (n *Network) blocksConnections(dialed link) bool {
	return n.drops(dialed, DropAll|DropConnections) || n.drops(link{dialed.to, dialed.from}, DropAll)
}

func (n *Network) dropsDatagram(route link, size int) bool {
	return n.drops(route, DropAll|DropUDP) || size > maxSmallPayload && n.drops(route, DropLargePackets) || n.dropsAtRandom(route)
}

func (n *Network) dropsAtRandom(route link) bool {
	return n.drops(route, DropRandom) && n.rand.Float64() < randomLossRate
}

// retransmissionDelay returns the time that random loss adds to a write of size bytes. The loss of
// the last packet costs a timeout. The loss of an earlier packet costs only a round trip, unless
// its retransmission is also lost.
func (n *Network) retransmissionDelay(route link, size, segmentSize int) time.Duration {
	if !n.drops(route, DropRandom) {
		return 0
	}
	delay := n.timeoutDelay(route, dataTimeout)
	for ; size > segmentSize; size -= segmentSize {
		if n.dropsAtRandom(route) {
			delay += 2*n.transitTime(route) + n.timeoutDelay(route, dataTimeout)
		}
	}
	return delay
}

// timeoutDelay returns the time until a packet passes random loss, if the timeout doubles after
// each attempt.
func (n *Network) timeoutDelay(route link, timeout time.Duration) (delay time.Duration) {
	for ; n.dropsAtRandom(route); timeout *= 2 {
		delay += timeout
	}
	return delay
}
