package metapb

// Len returns the number of events in the outbox.
func (o *Outbox) Len() uint64 { return uint64(len(o.Retained)) + o.Next - o.First }

// Oldest returns the position of the oldest event, or Next if the outbox is empty.
func (o *Outbox) Oldest() uint64 {
	if len(o.Retained) > 0 {
		return o.Retained[0]
	}
	return o.First
}
