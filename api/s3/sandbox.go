package s3

// sandboxCSP gives a page a unique origin, so that its scripts can run but cannot access the web
// console.
var sandboxCSP = []string{"sandbox allow-downloads allow-forms allow-modals allow-popups allow-popups-to-escape-sandbox allow-scripts"}

// setSandboxHeader isolates the object in a path-style response from the web console, which is
// served from the same origin. The header is set for every content type, because browsers keep
// adding types that can run scripts.
func (c *call) setSandboxHeader() {
	if c.s.cfg.Console && !IsVirtualHosted(c.r.Host, c.s.cfg.Domains) {
		c.w.Header()["Content-Security-Policy"] = sandboxCSP
	}
}
