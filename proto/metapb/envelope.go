package metapb

// NewEnvelope returns the envelope that x adds to a bucket, or nil if it carries none. The result is
// nil for CompleteUpload, whose envelope is already stored in the upload.
func (x *Command) NewEnvelope() *Envelope {
	switch op := x.Op.(type) {
	case *Command_PutVersion:
		return op.PutVersion.GetManifest().GetEnvelope()
	case *Command_UpdateVersion:
		return op.UpdateVersion.GetEnvelope()
	case *Command_CreateUpload:
		return op.CreateUpload.GetUpload().GetEnvelope()
	}
	return nil
}
