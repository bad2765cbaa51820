package seal

// Internal limits, exported for tests.
const (
	MaxEmptyReads = maxEmptyReads
	GuardWindow   = guardWindow
)

// ObjectKeyFromBytes returns an object key with the given bytes.
func ObjectKeyOf(b []byte) *ObjectKey { return &ObjectKey{hide(append([]byte(nil), b...))} }

// DataKeyFromBytes returns an unused data key with the given bytes, which can seal stream once.
func DataKeyOf(b []byte, stream [16]byte) *DataKey {
	d := newDataKey(append([]byte(nil), b...), stream)
	(*d.p).fresh.Store(true)
	return d
}

// KeyBytes returns a copy of the raw bytes of a key.
func BytesOf(k any) []byte {
	var h hidden
	switch k := k.(type) {
	case *CustomerKey:
		h = k.hidden
	case *ObjectKey:
		h = k.hidden
	case *DataKey:
		h = k.hidden
	case *KMSKey:
		h = k.hidden
	}
	return append([]byte(nil), (*h.p).b[:]...)
}

// KMSKeyFromBytes returns a KMS key with the given bytes.
func KMSKeyOf(b []byte) *KMSKey { return &KMSKey{hide(append([]byte(nil), b...))} }
