package targets

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"
)

// defaultRedisIdleTime is how long an unused connection stays eligible for reuse.
const defaultRedisIdleTime = 30 * time.Minute

// ignoredRedisOptions lists URL query options that are accepted but have no effect. Stored
// addresses may contain them, because releases up to 0.3.0 used the go-redis library, which
// supports them.
var ignoredRedisOptions = []string{
	"conn_max_lifetime_jitter", "conn_max_lifetime_reap_interval", "context_timeout_enabled",
	"dial_timeout", "dialer_retries", "dialer_retry_timeout", "disable_identity", "identity_suffix",
	"max_active_conns", "max_concurrent_dials", "max_idle_conns", "max_retries", "max_retry_backoff",
	"min_idle_conns", "min_retry_backoff", "pipeline_min_idle_conns", "pipeline_pool_size",
	"pipeline_read_buffer_size", "pipeline_write_buffer_size", "pool_fifo", "pool_size",
	"pool_timeout", "protocol", "read_buffer_size", "read_timeout", "write_buffer_size", "write_timeout",
}

// redisOptions holds the settings in the address of a Redis target.
type redisOptions struct {
	address                  string // host and port
	database                 int
	clientName               string
	authEmptyPassword        bool          // authenticate a user who has no password
	maxIdleTime, maxLifetime time.Duration // connection limits; zero means no limit
}

// parseRedisURL parses redis://HOST:PORT/DATABASE?OPTIONS. Its errors quote no part of the query,
// which may contain a secret.
func parseRedisURL(addr *address) (*redisOptions, error) {
	u, query := addr.url, addr.url.Query()
	// take removes an option from the query and returns its value. The names are aliases for the
	// option, in order of precedence. If the query repeats a name, the last value is used.
	take := func(names ...string) (value string) {
		for _, name := range slices.Backward(names) {
			if values := query[name]; len(values) > 0 {
				value = values[len(values)-1]
			}
			delete(query, name)
		}
		return value
	}
	o := &redisOptions{
		address:    net.JoinHostPort(cmp.Or(u.Hostname(), "localhost"), cmp.Or(u.Port(), "6379")),
		clientName: take("client_name"),
	}
	var errDatabase, errAuth, errIdle, errLifetime error
	o.database, errDatabase = strconv.Atoi(cmp.Or(take("db"), strings.Trim(u.Path, "/"), "0"))
	if errDatabase != nil || o.database < 0 {
		return nil, invalidArgument("The address of a Redis target must be redis://HOST:PORT/DATABASE, where DATABASE is a number.")
	}
	o.authEmptyPassword, errAuth = strconv.ParseBool(cmp.Or(take("auth_empty_password"), "false"))
	o.maxIdleTime, errIdle = parseRedisDuration(take("conn_max_idle_time", "idle_timeout"), defaultRedisIdleTime)
	o.maxLifetime, errLifetime = parseRedisDuration(take("conn_max_lifetime", "max_conn_age"), 0)
	if addr.secure {
		take("skip_verify") // ignored: the certificate is always verified
	}
	maps.DeleteFunc(query, func(name string, _ []string) bool { return slices.Contains(ignoredRedisOptions, name) })
	if len(query) > 0 || cmp.Or(errAuth, errIdle, errLifetime) != nil {
		return nil, invalidArgument("The address of a Redis target has an unknown or invalid option after '?'. " +
			"The options are db, client_name, auth_empty_password, conn_max_idle_time and conn_max_lifetime.")
	}
	return o, nil
}

// parseRedisDuration parses a number of seconds or a Go duration. It returns 0 for negative values.
func parseRedisDuration(s string, defaultValue time.Duration) (time.Duration, error) {
	if s == "" {
		return defaultValue, nil
	}
	if seconds, err := strconv.ParseInt(s, 10, 64); err == nil {
		s = strconv.FormatInt(max(seconds, 0), 10) + "s"
	}
	d, err := time.ParseDuration(s)
	return max(d, 0), err
}
