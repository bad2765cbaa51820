// Package formpb defines the messages that nodes exchange while forming a cluster. It is generated
// from form.proto.
package formpb

//go:generate protoc --proto_path=. --go_out=. --go_opt=paths=source_relative form.proto
