package object

import "io"

// prefetchSize is the number of body bytes that must arrive before shard buffers are allocated.
// net/http reads this much along with the request headers, so waiting for it normally costs
// nothing.
const prefetchSize = 4 << 10

// prefetch waits for the first bytes of a client's body. Without this wait, thousands of clients
// that declare a body but never send it could hold all shard buffers and block other requests.
func (r *exactReader) prefetch() {
	// Do not prefetch from the source of a copy, because reading the source also needs shard
	// buffers.
	if _, copied := r.src.(*sourcePipe); copied {
		return
	}
	b := &prefetchedReader{src: r.src, first: make([]byte, min(prefetchSize, r.remaining))}
	n := 0
	for n < len(b.first) && b.err == nil {
		var got int
		got, b.err = r.src.Read(b.first[n:])
		n += got
	}
	b.first = b.first[:n]
	r.src = b
}

// prefetchedReader returns the prefetched bytes and any prefetch error before it reads from src.
type prefetchedReader struct {
	first []byte
	err   error
	src   io.Reader
}

func (r *prefetchedReader) Read(p []byte) (n int, err error) {
	if len(r.first) > 0 {
		n = copy(p, r.first)
		if r.first = r.first[n:]; len(r.first) > 0 {
			return n, nil
		}
		r.first = nil // release the buffer, since the upload may take hours
		return n, r.err
	}
	if r.err != nil {
		return 0, r.err
	}
	return r.src.Read(p)
}
