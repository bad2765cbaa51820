package server

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"holdfast/internal/pki"
)

// certificateFiles serves an operator-provided certificate and reloads it when its files change. If
// a reload fails, the previous certificate stays in use.
type certificateFiles struct {
	cert, key string
	domains   []string // domains that the certificate should cover
	logger    *slog.Logger

	mu        sync.Mutex
	current   *tls.Certificate
	modTimes  [2]time.Time // modification times of the loaded files
	nextCheck time.Time    // when to check the files again
}

// certCheckInterval is the minimum time between checks for changed certificate files.
const certCheckInterval = 10 * time.Second

func openCertificateFiles(certFile, keyFile string, domains []string, logger *slog.Logger) (*certificateFiles, error) {
	c := &certificateFiles{cert: certFile, key: keyFile, domains: domains, logger: logger}
	if err := c.load(c.readModTimes()); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *certificateFiles) readModTimes() (modTimes [2]time.Time) {
	for i, path := range []string{c.cert, c.key} {
		if info, err := os.Stat(path); err == nil {
			modTimes[i] = info.ModTime()
		}
	}
	return modTimes
}

func (c *certificateFiles) load(modTimes [2]time.Time) error {
	pair, err := pki.LoadKeyPair(c.cert, c.key)
	if err != nil {
		return err
	}
	c.current, c.modTimes = &pair, modTimes
	if fault := pki.ValidityProblem(pair.Leaf, time.Now()); fault != "" {
		c.logger.Warn("clients will reject the certificate: "+fault+"; replace the file (no restart is needed)", "path", c.cert)
	}
	warnUncoveredDomains(pair.Leaf, c.domains, c.logger)
	return nil
}

// warnUncoveredDomains logs a warning for each name that the certificate does not cover. For every
// domain, it checks both the domain itself and the wildcard name used for buckets.
func warnUncoveredDomains(leaf *x509.Certificate, domains []string, logger *slog.Logger) {
	for _, d := range domains {
		for _, name := range []string{d, "*." + d} {
			if err := leaf.VerifyHostname(strings.Replace(name, "*", "bucket", 1)); err != nil {
				logger.Warn("the certificate is not valid for a --domain name; clients using that name will fail TLS verification", "name", name, "covered", leaf.DNSNames)
			}
		}
	}
}

// getCertificate implements tls.Config.GetCertificate.
func (c *certificateFiles) getCertificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); now.After(c.nextCheck) {
		c.nextCheck = now.Add(certCheckInterval)
		if times := c.readModTimes(); times != c.modTimes {
			if err := c.load(times); err != nil {
				c.logger.Warn("cannot reload the certificate; still using the old one", "error", err)
			} else {
				c.logger.Info("reloaded the certificate", "expires", c.current.Leaf.NotAfter)
			}
		}
	}
	return c.current, nil
}

// maxCertAddresses is the maximum number of local IP addresses in a generated certificate. A
// container host can have hundreds.
const maxCertAddresses = 16

// certificateHosts returns the names that a generated certificate must cover. These are the listen
// addresses, the host name, the configured domains, and a wildcard under each domain for
// virtual-hosted buckets.
func certificateHosts(cfg *config) []string {
	var hosts []string
	host, _, err := net.SplitHostPort(cfg.Address)
	switch ip := net.ParseIP(host); {
	case err != nil:
	case host != "" && (ip == nil || !ip.IsUnspecified()):
		hosts = append(hosts, host)
	default:
		if cfg.Network.Enabled() && isValidCertHost(cfg.Network.Advertise) {
			hosts = append(hosts, cfg.Network.Advertise)
		}
		all, _ := net.InterfaceAddrs() // on error, clients can still use the host name
		hosts = append(hosts, routableAddresses(all)...)
	}
	if name, err := os.Hostname(); err == nil && isValidCertHost(name) {
		hosts = append(hosts, name)
	}
	for _, d := range cfg.Domains {
		hosts = append(hosts, d, "*."+d)
	}
	return hosts
}

// isValidCertHost reports whether name can appear in a certificate. Some machine and container
// names contain an underscore, which is not allowed.
func isValidCertHost(name string) bool { return name != "" && !strings.Contains(name, "_") }

// routableAddresses returns up to maxCertAddresses global unicast addresses from addrs.
func routableAddresses(addrs []net.Addr) (routable []string) {
	for _, a := range addrs {
		if n, ok := a.(*net.IPNet); ok && n.IP.IsGlobalUnicast() && len(routable) < maxCertAddresses {
			routable = append(routable, n.IP.String())
		}
	}
	return routable
}
