package fsm

// Limits on commands. The API layer enforces S3's limits earlier and with better error messages.
// The limits here ensure that no command, whatever its source, can have an unbounded effect.
const (
	maxKeyLen     = 1024       // bytes in an S3 key
	maxParts      = 10_000     // parts per version, and the highest part number
	maxPartSize   = 5 << 30    // plaintext bytes
	maxObjectSize = 5 << 40    // plaintext bytes
	maxShards     = 32         // k+m
	maxInline     = 64 << 10   // bytes in an inlined part; well above the inlining threshold
	maxDetails    = 32 << 10   // bytes in a manifest or upload, excluding its parts
	maxManifest   = 2150 << 10 // bytes in all records of a version; see TestCommandsFitInOneTransaction
	// maxPartBytes limits the encoded size of the parts in one record. It is below 1 MiB so that
	// Badger stores the value inline in its LSM tables.
	maxPartBytes     = 256 << 10
	maxNewParts      = 1000            // parts with new data per PutVersion; a simple PUT has one
	maxSharedParts   = 2048            // parts shared with a source version that is not being replaced
	maxIDs           = 10_000          // data IDs per Ack, Queue or GetData
	maxBuckets       = 10_000          // buckets per cluster, unless the command sets a lower limit
	maxNameLen       = 255             // bytes in a bucket, node or zone name
	maxOriginVersion = 1024            // bytes in a remote store's version ID; the S3 maximum
	maxAddressLen    = 261             // bytes in host:port
	maxPathLen       = 4096            // bytes in a drive's path
	maxNodes         = 10_000          // nodes per cluster, including removed ones
	maxDrives        = 100_000         // drives per cluster, including removed ones
	maxLayout        = 3 << 20         // bytes in all drive and node records, which must fit in one 4 MiB message
	maxRate          = uint64(1) << 40 // bytes per second
	maxRepairAfterMs = int64(1) << 36  // about two years
	maxPage          = 10_000          // entries per response
	maxChanges       = 100             // documents changed per command
	// maxDocumentBytes is the maximum size of a document, unless UpdateBucket sets its own limit.
	// It is below 1 MiB so that Badger stores the value inline in its LSM tables.
	maxDocumentBytes = 256 << 10
	maxChangeBytes   = 1 << 20           // bytes of documents per command
	maxDocumentPage  = 2 << 20           // bytes of documents per response, which must fit in one 4 MiB message
	maxQuota         = 1 << 60           // bytes
	maxDocuments     = 64                // documents per bucket
	maxBucket        = 512 << 10         // bytes in a bucket record, including its documents
	defaultScanLimit = 1000              // entries returned by a scan without a limit
	releaseBatch     = 128               // references dropped per command; the rest go to the backlog
	ackBatches       = 16                // backlog batches processed per AckGarbage
	closeBatch       = 500               // uploads aborted per CloseBucket
	maxLayoutLen     = uint64(1) << 43   // bytes of plaintext or ciphertext per data ID
	maxBlockLen      = uint32(2<<20 - 1) // bytes in a shard block
)
