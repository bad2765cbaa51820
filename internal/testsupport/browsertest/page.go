package browsertest

import (
	"encoding/base64"
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"
)

// Page is a browser tab with its own cookies, cache and service workers.
type Page struct {
	t       *testing.T
	browser *Browser
	session string
}

// WithTest returns a copy of p that reports failures to t, for use in a subtest.
func (p *Page) WithTest(t *testing.T) *Page {
	return &Page{t: t, browser: p.browser, session: p.session}
}

// Open opens a URL in a new, isolated tab.
func (b *Browser) Open(t *testing.T, address string) *Page {
	t.Helper()
	var context struct{ BrowserContextID string }
	b.mustCall(t, "", "Target.createBrowserContext", nil, &context)
	b.mustCall(t, "", "Browser.setDownloadBehavior", values{"behavior": "allow", "downloadPath": b.downloads, "browserContextId": context.BrowserContextID, "eventsEnabled": true}, nil)
	return b.openInContext(t, context.BrowserContextID, address)
}

// OpenSiblingTab opens a URL in a new tab that shares cookies and storage with p.
func (p *Page) OpenSiblingTab(address string) *Page {
	p.t.Helper()
	var target struct {
		TargetInfo struct{ BrowserContextID string }
	}
	p.call("Target.getTargetInfo", nil, &target)
	return p.browser.openInContext(p.t, target.TargetInfo.BrowserContextID, address)
}

func (b *Browser) openInContext(t *testing.T, contextID, address string) *Page {
	t.Helper()
	var target struct{ TargetID string }
	b.mustCall(t, "", "Target.createTarget", values{"url": "about:blank", "browserContextId": contextID}, &target)
	var attached struct{ SessionID string }
	b.mustCall(t, "", "Target.attachToTarget", values{"targetId": target.TargetID, "flatten": true}, &attached)
	p := &Page{t: t, browser: b, session: attached.SessionID}
	for _, domain := range []string{"Page", "Runtime", "Log", "DOM"} {
		p.call(domain+".enable", nil, nil)
	}
	p.SetAppearance("light", 1280, 800)
	p.call("Page.addScriptToEvaluateOnNewDocument", values{"source": finderScript}, nil)
	p.call("Page.navigate", values{"url": address}, nil)
	return p
}

func (p *Page) call(method string, params values, result any) {
	p.t.Helper()
	p.browser.mustCall(p.t, p.session, method, params, result)
}

// SetAppearance sets the color scheme ("light" or "dark") and the window size.
func (p *Page) SetAppearance(theme string, width, height int) {
	p.t.Helper()
	p.call("Emulation.setDeviceMetricsOverride", values{"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 600}, nil)
	p.call("Emulation.setEmulatedMedia", values{"features": []values{{"name": "prefers-color-scheme", "value": theme}, {"name": "prefers-reduced-motion", "value": "reduce"}}}, nil)
}

// Screenshot saves the contents of the window as a PNG file.
func (p *Page) Screenshot(file string) {
	p.t.Helper()
	// Wait until the latest change has been rendered.
	p.Eval("new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)))", nil)
	var shot struct{ Data string }
	p.call("Page.captureScreenshot", values{"format": "png"}, &shot)
	png, err := base64.StdEncoding.DecodeString(shot.Data)
	if err == nil {
		err = os.WriteFile(file, png, 0o600)
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

// evalResult is the response to Runtime.evaluate.
type evalResult struct {
	Result struct {
		Value    json.RawMessage
		ObjectID string
	}
	ExceptionDetails *struct {
		Exception struct{ Description string }
	}
}

// tryEval is like Eval, but returns a description of any error instead of failing the test.
func (p *Page) tryEval(expression string, result any) (failure string) {
	var e evalResult
	if err := p.browser.call(p.session, "Runtime.evaluate", values{"expression": expression, "awaitPromise": true, "returnByValue": true, "userGesture": true}, &e); err != nil {
		return err.Error()
	}
	if e.ExceptionDetails != nil {
		return e.ExceptionDetails.Exception.Description
	}
	if result != nil && e.Result.Value != nil {
		if err := json.Unmarshal(e.Result.Value, result); err != nil {
			return err.Error()
		}
	}
	return ""
}

// Eval evaluates an expression, awaits it if it is a promise, and decodes its value into result,
// which may be nil.
func (p *Page) Eval(expression string, result any) {
	p.t.Helper()
	if failure := p.tryEval(expression, result); failure != "" {
		p.t.Fatalf("%s: %s", expression, failure)
	}
}

// WaitUntil waits until an expression is true.
func (p *Page) WaitUntil(expression string) {
	p.t.Helper()
	failure := ""
	for end := time.Now().Add(Timeout); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		done := false
		if failure = p.tryEval("(async () => !!("+expression+"))()", &done); done {
			return
		}
	}
	text := ""
	p.tryEval("document.body.innerText", &text)
	p.t.Fatalf("timed out waiting for: %s %s\nPage text:\n%s\nErrors: %s", expression, failure, text, p.Errors())
}

// WaitForText waits until the page displays the given text.
func (p *Page) WaitForText(text string) {
	p.t.Helper()
	p.WaitUntil("document.body.innerText.includes(" + quote(text) + ")")
}

// Errors returns the page's script errors and Content-Security-Policy violations. It ignores HTTP
// error responses.
func (p *Page) Errors() (messages []string) {
	p.browser.mu.Lock()
	defer p.browser.mu.Unlock()
	for _, e := range p.browser.events {
		text := string(e.Params)
		if e.Session != p.session || e.Method != "Runtime.exceptionThrown" && (e.Method != "Log.entryAdded" || !strings.Contains(text, `"level":"error"`)) ||
			strings.Contains(text, `"source":"network"`) {
			continue
		}
		messages = append(messages, text)
	}
	return messages
}

func quote(text string) string {
	quoted, err := json.Marshal(text)
	if err != nil { // encoding a string cannot fail
		return `""`
	}
	return string(quoted)
}

// ForceReload reloads a page that asks for confirmation before it unloads, and confirms the prompt.
func (p *Page) ForceReload() {
	p.t.Helper()
	p.Eval("setTimeout(() => location.reload())", nil)
	for end := time.Now().Add(Timeout); p.browser.call(p.session, "Page.handleJavaScriptDialog", values{"accept": true}, nil) != nil; time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			p.t.Fatal("page did not prompt before unloading")
		}
	}
}

// SetTimeZone sets the time zone, such as America/New_York.
func (p *Page) SetTimeZone(name string) {
	p.t.Helper()
	p.call("Emulation.setTimezoneOverride", values{"timezoneId": name}, nil)
}

// SetLanguages sets the browser's preferred languages, such as "de-DE,en". It affects pages that
// are loaded afterwards.
func (p *Page) SetLanguages(languages string) {
	p.t.Helper()
	var agent string
	p.Eval("navigator.userAgent", &agent)
	p.call("Emulation.setUserAgentOverride", values{"userAgent": agent, "acceptLanguage": languages}, nil)
}
