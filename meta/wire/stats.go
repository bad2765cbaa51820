package wire

// TransportStats holds the cumulative counters of a Transport.
type TransportStats struct {
	Messages, Frames uint64 // number of messages and frames sent
	// Dropped counts the messages that were lost because a queue was full or a node was
	// unreachable. Unroutable counts the messages addressed to a drive whose node is unknown.
	Dropped, Unroutable uint64
}

// Stats returns the current counter values.
func (t *Transport) Stats() TransportStats {
	return TransportStats{
		Messages: t.counts.messages.Load(), Frames: t.counts.frames.Load(),
		Dropped: t.counts.dropped.Load(), Unroutable: t.counts.unroutable.Load(),
	}
}

// RouterStats holds the cumulative counters of a Router.
type RouterStats struct {
	Requests, Frames uint64
	Searches         uint64
	// Unknown counts commands whose outcome is unknown because they got no response.
	Unknown uint64
}

// Stats returns the current counter values.
func (r *Router) Stats() RouterStats {
	return RouterStats{
		Requests: r.counts.requests.Load(), Frames: r.counts.frames.Load(),
		Searches: r.counts.searches.Load(), Unknown: r.counts.unknown.Load(),
	}
}
