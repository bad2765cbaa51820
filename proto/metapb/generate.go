// Package metapb defines the records, commands and queries of metadata groups. It is generated from
// meta.proto.
package metapb

//go:generate protoc --proto_path=. --go_out=. --go_opt=paths=source_relative meta.proto
