package burst

import (
	"net/http"

	"github.com/minio/minio-go/v7/pkg/encrypt"

	"holdfast/scripts/faults/load"
)

// encryptionType describes how an object is encrypted.
type encryptionType struct {
	name string
	sse  encrypt.ServerSide // nil for the server's default
}

func encryptionTypes(seed uint64) ([]encryptionType, error) {
	customer, err := encrypt.NewSSEC(load.CustomerKey(seed))
	if err != nil {
		return nil, err
	}
	kms, err := encrypt.NewSSEKMS("", nil)
	return []encryptionType{{"plain", nil}, {"sse-c", customer}, {"sse-s3", encrypt.NewSSE()}, {"sse-kms", kms}}, err
}

// customerKey returns the SSE-C key that a reader must supply, or nil if none is needed.
func (t encryptionType) customerKey() encrypt.ServerSide {
	if t.sse != nil && t.sse.Type() == encrypt.SSEC {
		return t.sse
	}
	return nil
}

// copyHeaders returns the encryption headers for a copy request. The source object is encrypted as
// described by srcType, and the destination is to be encrypted with dstSSE.
func copyHeaders(srcType encryptionType, dstSSE encrypt.ServerSide) map[string]string {
	h := http.Header{}
	if customer := srcType.customerKey(); customer != nil {
		encrypt.SSECopy(customer).Marshal(h)
	}
	if dstSSE != nil {
		dstSSE.Marshal(h)
	}
	all := map[string]string{}
	for name := range h {
		all[name] = h.Get(name)
	}
	return all
}
