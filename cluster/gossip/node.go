package gossip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/memberlist"

	"holdfast/internal/id"
	"holdfast/internal/release"
)

// Node is the metadata that a member advertises.
type Node struct {
	Cluster     id.Cluster
	ID          id.Node
	Name, Zone  string
	PeerAddress string // host:port of the gRPC server
	S3Address   string
	Storage     bool // the node has drives
	// Version and Levels describe the node's software. Release 0.1.0 does not send them.
	Version string
	Levels  release.Range

	leaving   bool // the node is shutting down gracefully
	hasRoster bool // the member name ends with the process ID
}

// Member is a node and its liveness as seen by the local node.
type Member struct {
	Node
	Alive bool
	Since time.Time // when Alive last changed
	Left  bool      // the node announced its shutdown
	// Address is the node's gossip address as host:port.
	Address string
	// LastBeacon is when the node's last beacon arrived; see Gossip.SendBeacons.
	LastBeacon time.Time
}

const (
	metaVersion    = 1
	flagStorage    = 1
	flagLeaving    = 2
	flagRoster     = 4
	maxStringBytes = 255 // the length prefix is one byte
	levelsLen      = 4   // two uint16 values
)

var errInvalidMetadata = errors.New("gossip: invalid member metadata")

// encode returns n in the wire format described in the package comment.
func (n Node) encode() ([]byte, error) {
	b := append(make([]byte, 0, memberlist.MetaMaxSize), metaVersion)
	b = append(append(b, n.Cluster[:]...), n.ID[:]...)
	var flags byte
	if n.Storage {
		flags |= flagStorage
	}
	if n.leaving {
		flags |= flagLeaving
	}
	if n.hasRoster {
		flags |= flagRoster
	}
	b = append(b, flags)
	for _, text := range []string{n.Name, n.Zone, n.PeerAddress, n.S3Address} {
		if len(text) > maxStringBytes {
			return nil, fmt.Errorf("gossip: node name, zone or address is %d bytes long; the maximum is %d", len(text), maxStringBytes)
		}
		b = append(append(b, byte(len(text))), text...)
	}
	if len(b) > memberlist.MetaMaxSize {
		return nil, fmt.Errorf("gossip: node name, zone and addresses exceed the size limit by %d bytes", len(b)-memberlist.MetaMaxSize)
	}
	return n.appendVersion(b), nil
}

// appendVersion appends the protocol levels and the version to b if they fit within memberlist's
// size limit.
func (n Node) appendVersion(b []byte) []byte {
	if n.Levels.IsZero() || n.Levels.Max > math.MaxUint16 || len(n.Version) > maxStringBytes || len(b)+levelsLen+1+len(n.Version) > memberlist.MetaMaxSize {
		return b
	}
	b = binary.BigEndian.AppendUint16(b, uint16(n.Levels.Min))
	b = binary.BigEndian.AppendUint16(b, uint16(n.Levels.Max))
	return append(append(b, byte(len(n.Version))), n.Version...)
}

// decodeVersion decodes the fields written by appendVersion, if they are present and valid.
func (n *Node) decodeVersion(b []byte) {
	if len(b) <= levelsLen || len(b) < levelsLen+1+int(b[levelsLen]) {
		return
	}
	r := release.Range{Min: release.Level(binary.BigEndian.Uint16(b)), Max: release.Level(binary.BigEndian.Uint16(b[2:]))}
	version := b[levelsLen+1 : levelsLen+1+int(b[levelsLen])]
	if r.Min > 0 && r.Min <= r.Max && utf8.Valid(version) {
		n.Levels, n.Version = r, string(version)
	}
}

// decodeNode parses the wire format. It ignores trailing data added by newer releases.
func decodeNode(b []byte) (n Node, err error) {
	const fixed = 1 + 2*id.Size + 1
	if len(b) < fixed || b[0] < metaVersion || len(b) > memberlist.MetaMaxSize {
		return Node{}, errInvalidMetadata
	}
	copy(n.Cluster[:], b[1:])
	copy(n.ID[:], b[1+id.Size:])
	n.Storage, n.leaving = b[fixed-1]&flagStorage != 0, b[fixed-1]&flagLeaving != 0
	n.hasRoster = b[fixed-1]&flagRoster != 0
	b = b[fixed:]
	for _, into := range []*string{&n.Name, &n.Zone, &n.PeerAddress, &n.S3Address} {
		if len(b) == 0 || len(b) < 1+int(b[0]) {
			return Node{}, errInvalidMetadata
		}
		text := b[1 : 1+int(b[0])]
		if !utf8.Valid(text) {
			return Node{}, errInvalidMetadata
		}
		*into, b = string(text), b[1+len(text):]
	}
	if n.ID == (id.Node{}) || n.Cluster.IsZero() {
		return Node{}, errInvalidMetadata
	}
	n.decodeVersion(b)
	return n, nil
}
