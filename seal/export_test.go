package seal

// Internal limits, exported for tests.
const (
	MaxEmptyReads = maxEmptyReads
	GuardWindow   = guardWindow
)

// ObjectKeyFromBytes returns an object key with the given bytes.
func ObjectKeyFromBytes(b []byte) *ObjectKey {
	return &ObjectKey{newRedactedKey(append([]byte(nil), b...))}
}

// DataKeyFromBytes returns an unused data key with the given bytes, which can seal stream once.
func DataKeyFromBytes(b []byte, stream [16]byte) *DataKey {
	d := newDataKey(append([]byte(nil), b...), stream)
	(*d.p).unused.Store(true)
	return d
}

// KeyBytes returns a copy of the raw bytes of a key.
func KeyBytes(k any) []byte {
	var h redactedKey
	switch k := k.(type) {
	case *CustomerKey:
		h = k.redactedKey
	case *ObjectKey:
		h = k.redactedKey
	case *DataKey:
		h = k.redactedKey
	case *KMSKey:
		h = k.redactedKey
	}
	return append([]byte(nil), (*h.p).b[:]...)
}

// KMSKeyFromBytes returns a KMS key with the given bytes.
func KMSKeyFromBytes(b []byte) *KMSKey { return &KMSKey{newRedactedKey(append([]byte(nil), b...))} }
