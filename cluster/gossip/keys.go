package gossip

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"holdfast/internal/secret"
)

// keyGracePeriod is how long a key is still accepted after it was removed. Other nodes learn of a
// rotation slightly later than this node does. If their key were rejected in the meantime, they
// would appear to be dead.
const keyGracePeriod = 30 * time.Second

func deriveKeys(secrets []secret.Cluster) (keys [][]byte, err error) {
	for _, s := range secrets {
		k, err := s.Derive("gossip", 32)
		if err != nil {
			return nil, fmt.Errorf("gossip: %w", err)
		}
		keys = append(keys, k)
	}
	if len(keys) == 0 {
		return nil, errors.New("gossip: no cluster secret")
	}
	return keys, nil
}

// SetSecrets replaces Config.Secrets during a secret rotation. The first secret is used for
// encryption. All of the secrets are accepted for decryption.
func (g *Gossip) SetSecrets(secrets []secret.Cluster) error {
	keys, err := deriveKeys(secrets)
	if err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, k := range keys {
		if err := g.keys.AddKey(k); err != nil {
			return fmt.Errorf("gossip: add key: %w", err)
		}
	}
	if err := g.keys.UseKey(keys[0]); err != nil {
		return fmt.Errorf("gossip: set primary key: %w", err)
	}
	retired := map[string]time.Time{}
	for _, k := range g.keys.GetKeys() {
		if slices.ContainsFunc(keys, func(wanted []byte) bool { return string(wanted) == string(k) }) {
			continue
		}
		if retired[string(k)] = time.Now().Add(keyGracePeriod); !g.retired[string(k)].IsZero() {
			retired[string(k)] = g.retired[string(k)]
		}
	}
	g.retired = retired
	return nil
}

// dropExpiredKeys removes the keys whose grace period has ended.
func (g *Gossip) dropExpiredKeys() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for k, end := range g.retired {
		if !time.Now().Before(end) {
			if err := g.keys.RemoveKey([]byte(k)); err != nil {
				g.cfg.Logger.Warn("cannot remove an expired gossip key", "error", err)
			}
			delete(g.retired, k)
		}
	}
}

func newKeyring(secrets []secret.Cluster) (*memberlist.Keyring, error) {
	keys, err := deriveKeys(secrets)
	if err != nil {
		return nil, err
	}
	return memberlist.NewKeyring(keys, keys[0])
}
