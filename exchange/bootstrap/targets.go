package bootstrap

import (
	"context"

	"holdfast/exchange/targets"
	"holdfast/internal/kind"
	"holdfast/internal/pki"
)

// Targets stores event targets. It is implemented by *targets.Targets.
type Targets interface {
	Ensure(ctx context.Context, target targets.Target, creds targets.Credentials) (changed bool, err error)
}

// Target is an event target to create or update.
type Target struct {
	Settings    targets.Target
	Credentials targets.Credentials
	// CAFile, CertFile and KeyFile optionally name the PEM files with the target's CA certificates,
	// the client certificate and its private key.
	CAFile, CertFile, KeyFile string
}

// String returns only the name, because the address and credentials can contain secrets.
func (t Target) String() string { return t.Settings.Name + " (REDACTED)" }

// GoString is like String.
func (t Target) GoString() string { return t.String() }

func (a *Applier) targetSteps() (steps []step) {
	for i := range a.Source.Targets {
		t := a.Source.Targets[i]
		steps = append(steps, step{"target " + t.Settings.Name, func(ctx context.Context) (bool, error) {
			if err := t.readFiles(); err != nil {
				return false, kind.New(kind.InvalidArgument, "%v", err)
			}
			return a.Targets.Ensure(ctx, t.Settings, t.Credentials)
		}})
	}
	return steps
}

func (t *Target) readFiles() (err error) {
	if t.CAFile != "" {
		t.Settings.CA, err = pki.ReadCertificates(t.CAFile)
	}
	if t.CertFile != "" && err == nil {
		t.Credentials.Certificate, err = pki.ReadCertificates(t.CertFile)
	}
	if t.KeyFile != "" && err == nil {
		t.Credentials.Key, err = pki.ReadPEM(t.KeyFile)
	}
	return err
}
