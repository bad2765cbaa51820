package miniodisk

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/zeebo/xxh3"
)

const (
	internalPrefix = "x-minio-internal-"
	ssePrefix      = internalPrefix + "server-side-encryption-"
)

// bookkeeping lists the entries that can differ between drives without changing the version.
var bookkeeping = []string{
	"x-amz-replication-status", internalPrefix + "inline-data", internalPrefix + "tagging-timestamp",
	internalPrefix + "replication-status", internalPrefix + "replication-timestamp",
	internalPrefix + "objectlock-legalhold-timestamp", internalPrefix + "objectlock-retention-timestamp",
}

// standardHeaders lists the entries that clients receive, in addition to x-amz-meta-*.
var standardHeaders = []string{
	"content-type", "content-encoding", "content-language", "content-disposition", "cache-control", "expires",
	"x-amz-storage-class", "x-amz-website-redirect-location",
	"x-amz-object-lock-mode", "x-amz-object-lock-retain-until-date", "x-amz-object-lock-legal-hold",
}

// decodeMetadata validates a metadata map and returns its encoding. It adds the entries to the
// record's digest, which does not depend on their order. Only the winner of a vote needs a Go map.
func (r *record) decodeMetadata(d *decoder) []byte {
	start := d.rest
	for name := range d.fields() {
		value := d.bytes()
		if !slices.ContainsFunc(bookkeeping, func(s string) bool { return len(s) == len(name) && bytes.EqualFold([]byte(s), name) }) {
			r.metaDigest += xxh3.HashSeed(value, xxh3.Hash(name))
		}
	}
	return start[:len(start)-len(d.rest)]
}

// metadata holds the user and system entries of a version by their names in lower case.
type metadata map[string]string

// metadata decodes the record's entries. If a name has several spellings, the lower-case spelling
// takes precedence, because MinIO uses it when it changes a lock.
func (r *record) metadata() metadata {
	m := metadata{}
	for _, encoded := range [][]byte{r.userMeta, r.systemMeta} {
		d := decoder{rest: encoded}
		for name := range d.fields() {
			if lower, value := strings.ToLower(string(name)), d.bytes(); lower == string(name) || !m.has(lower) {
				m[lower] = string(value)
			}
		}
	}
	return m
}

func (m metadata) has(name string) bool {
	_, ok := m[name]
	return ok
}

// binary returns an entry that is stored in base64, or nil if it is invalid.
func (m metadata) binary(name string) []byte {
	value, err := base64.StdEncoding.DecodeString(m[name])
	if err != nil {
		return nil
	}
	return value
}

// deleted reports whether the record only tracks a pending deletion in a tier or on another site.
func (m metadata) deleted() bool {
	return m.has(internalPrefix+"free-version") || m[internalPrefix+"purgestatus"] != "" || m["purgestatus"] != ""
}

func (m metadata) header() http.Header {
	h := http.Header{}
	for name, value := range m {
		if strings.HasPrefix(name, "x-amz-meta-") || value != "" && slices.Contains(standardHeaders, name) {
			h.Set(name, value)
		}
	}
	return h
}

// The flags of a stored checksum.
const checksumMultipart, checksumCRC64, checksumFullObject = 64, 256, 512

var checksumAlgorithms = []struct {
	flag uint64
	name string
	size int
}{{2, "Sha256", 32}, {4, "Sha1", 20}, {8, "Crc32", 4}, {16, "Crc32c", 4}, {checksumCRC64, "Crc64nvme", 8}}

// setChecksum decodes a stored checksum: flags, the checksum, and optionally the number of parts
// and their checksums. It ignores a malformed value, because MinIO keeps an encrypted checksum
// when it copies an object without its key.
func (v *Version) setChecksum(stored []byte) {
	flags, n := binary.Uvarint(stored)
	for _, a := range checksumAlgorithms {
		if flags&a.flag == 0 || len(stored) < n+a.size {
			continue
		}
		value, checksumType, rest := base64.StdEncoding.EncodeToString(stored[n:n+a.size]), "FULL_OBJECT", stored[n+a.size:]
		var parts uint64
		if flags&checksumMultipart != 0 {
			parts, n = binary.Uvarint(rest)
			rest = rest[max(n, 0):]
		}
		if parts > maxParts || len(rest) > 0 && len(rest) != int(parts)*a.size {
			return
		}
		if flags&(checksumMultipart|checksumCRC64|checksumFullObject) == checksumMultipart {
			value, checksumType = value+"-"+strconv.FormatUint(parts, 10), "COMPOSITE"
		}
		v.Header.Set("X-Amz-Checksum-"+a.name, value)
		v.Header.Set("X-Amz-Checksum-Type", checksumType)
		if len(rest) == len(v.Parts)*a.size {
			for i := range v.Parts {
				v.Parts[i].Checksum = rest[i*a.size:][:a.size]
			}
		}
		return
	}
}
