package replication

// Failure codes for versions that the author of the rules may not replicate.
const (
	ReadDenied   = "SrcGetObjectNotPermitted"
	WriteDenied  = "DstPutObjectNotPermitted"
	DeleteDenied = "DstDelObjNotPermitted"
)

// A Denial is the error for a version that the author of the rules may not replicate. The version
// gets the status Failed, and is not retried until the bucket is scanned again.
type Denial struct{ Code, Reason string }

func (d *Denial) Error() string { return d.Reason }
