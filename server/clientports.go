package server

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"

	"holdfast/internal/listen"
	"holdfast/internal/sysinfo"
)

// maxConsoleConns is the maximum number of connections to Config.ConsoleAddress. A browser opens
// about six.
const maxConsoleConns = 256

// openClientPorts listens on Config.Address and, if it is set, on Config.ConsoleAddress. It returns
// the listener for Config.Address, and a list of all listeners.
func (s *server) openClientPorts() (*listen.Listener, []net.Listener, error) {
	maxConns := maxClientConns(sysinfo.ProcessLimits().Files)
	l, err := s.openClientPort(s.cfg.Address, maxConns)
	if err != nil {
		return nil, nil, err
	}
	if s.cfg.ConsoleAddress == "" {
		return l, []net.Listener{l}, nil
	}
	console, err := s.openClientPort(s.cfg.ConsoleAddress, min(maxConsoleConns, maxConns/4+1))
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("--console-address: %w", err), l.Close())
	}
	return l, []net.Listener{l, console}, nil
}

func (s *server) openClientPort(address string, maxConns int) (*listen.Listener, error) {
	inner, err := s.cfg.Sockets.Listen(address)
	if err != nil {
		return nil, err
	}
	l, err := listen.New(inner, listen.Config{
		TLS: &tls.Config{GetCertificate: s.certificate.getCertificate}, MaxConns: maxConns, Logger: s.cfg.Logger,
	})
	if err != nil {
		return nil, errors.Join(err, inner.Close())
	}
	return l, nil
}
