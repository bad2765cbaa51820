package wire

import (
	"holdfast/internal/fields"
	"holdfast/internal/id"
)

// decoder reads the fields of a frame or payload.
type decoder struct{ fields.Reader }

func newDecoder(b []byte) decoder { return decoder{fields.Reader{Buf: b}} }

// newFrameDecoder checks the size and version of a frame and returns a decoder for its contents.
func newFrameDecoder(frame []byte) (decoder, error) {
	if len(frame) == 0 || len(frame) > maxFrameSize || frame[0] != frameVersion {
		return decoder{}, errMalformedFrame
	}
	return decoder{fields.Reader{Buf: frame, Off: 1}}, nil
}

func (d *decoder) readDrive() (drive id.Drive) {
	copy(drive[:], d.Bytes(id.Size))
	return drive
}
