package wire

import (
	"context"
	"errors"

	"holdfast/internal/id"
	"holdfast/internal/rpc"
)

type nopDialer struct{}

func (nopDialer) Channel(context.Context, string, string) (*rpc.Channel, error) {
	return nil, errors.New("dialing is disabled")
}

func (nopDialer) Stream(context.Context, string, string) (*rpc.Stream, error) {
	return nil, errors.New("dialing is disabled")
}

type nopPeers struct{}

func (nopPeers) NodeAddress(id.Drive) (string, bool) { return "", false }
func (nopPeers) Nodes() []Node                       { return nil }
func (nopPeers) Changed() <-chan struct{}            { return nil }
