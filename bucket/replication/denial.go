package replication

// Failure codes for a Denial. Each code identifies a permission that is not granted to the author
// of the replication rules.
const (
	ReadDenied   = "SrcGetObjectNotPermitted"
	WriteDenied  = "DstPutObjectNotPermitted"
	DeleteDenied = "DstDelObjNotPermitted"
)

// A Denial is the error returned when the author of the replication rules has no permission to
// replicate a version. The version is marked Failed and is not retried until the bucket is scanned
// again.
type Denial struct{ Code, Reason string }

func (d *Denial) Error() string { return d.Reason }
