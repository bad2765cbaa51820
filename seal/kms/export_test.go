package kms

// Reencode decodes a master key record and encodes it again.
func Reencode(b []byte) ([]byte, error) {
	r, err := decodeRecord(b)
	if err != nil {
		return nil, err
	}
	return r.encode(), nil
}
