package browsertest

// finderScript defines helpers that find visible elements by their accessible name: aria-label,
// label, placeholder or text. If a dialog is open, only its elements are considered. The count of
// problems in a link is ignored, because it can appear at any time.
const finderScript = `globalThis.findByName = (name, kinds) => {
	const nameOf = (e) => (e.getAttribute('aria-label') ?? e.labels?.[0]?.innerText ?? e.innerText ?? '').replace(e.querySelector('.mark')?.innerText ?? '', '').replace(/\s+/g, ' ').trim();
	const scope = document.querySelector('dialog[open]') ?? document;
	const all = [...scope.querySelectorAll(kinds)].filter((e) => e.checkVisibility() && !e.disabled);
	return all.find((e) => nameOf(e) === name);
};
// stillPlace returns where to click, once the element has not moved for a frame and nothing covers it; else null.
globalThis.stillPlace = async (name, kinds) => {
	const e = findByName(name, kinds);
	e?.scrollIntoView({block: 'center', behavior: 'instant'});
	const place = () => { const r = e.getBoundingClientRect(); return {X: r.x + Math.min(r.width / 2, 40), Y: r.y + r.height / 2}; };
	const before = e && place();
	await new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(done)));
	if (!e?.isConnected || JSON.stringify(place()) !== JSON.stringify(before)) return null;
	if (!e.contains(document.elementFromPoint(before.X, before.Y))) return null;
	globalThis.hit = false;
	e.addEventListener('click', () => { globalThis.hit = true; }, {once: true, capture: true});
	return before;
};`

const (
	buttonSelector = "button, a, summary, input[type=checkbox], input[type=radio]"
	inputSelector  = "input, textarea, select"
)

// Click clicks a button, link or checkbox with the mouse. It first waits until the element is
// visible, enabled and not moving. If the element still moves and the click misses it, Click
// retries.
func (p *Page) Click(name string) {
	p.t.Helper()
	// globalThis.hit is undefined if the click loaded another page.
	for hit := false; !hit; p.Eval("globalThis.hit !== false", &hit) {
		place := struct{ X, Y float64 }{}
		p.WaitUntil("globalThis.place = await stillPlace(" + quote(name) + ", " + quote(buttonSelector) + ")")
		p.Eval("globalThis.place", &place)
		for _, kind := range []string{"mousePressed", "mouseReleased"} {
			p.call("Input.dispatchMouseEvent", values{"type": kind, "x": place.X, "y": place.Y, "button": "left", "clickCount": 1}, nil)
		}
	}
}

// Fill replaces the text of a field as if a user had typed it.
func (p *Page) Fill(name, text string) {
	p.t.Helper()
	at := "findByName(" + quote(name) + ", " + quote(inputSelector) + ")"
	p.WaitUntil(at)
	p.Eval("(() => { const e = "+at+"; e.focus(); e.select?.(); })()", nil)
	p.call("Input.insertText", values{"text": text}, nil)
}

// SelectOption finds the named field and selects its first option whose text starts with prefix.
func (p *Page) SelectOption(name, prefix string) {
	p.t.Helper()
	at := "findByName(" + quote(name) + ", " + quote(inputSelector) + ")"
	p.WaitUntil("[..." + at + ".options].some((o) => o.text.startsWith(" + quote(prefix) + "))")
	p.Eval("(() => { const e = "+at+"; e.value = [...e.options].find((o) => o.text.startsWith("+quote(prefix)+")).value; e.dispatchEvent(new Event('change', {bubbles: true})); })()", nil)
}

// Press presses and releases a key, given its name (such as "Tab", "Enter" or "9") and its key
// code.
func (p *Page) Press(key string, keyCode int) {
	p.t.Helper()
	text := map[string]string{"Enter": "\r"}[key]
	if len(key) == 1 {
		text = key
	}
	p.call("Input.dispatchKeyEvent", values{"type": "keyDown", "key": key, "code": key, "windowsVirtualKeyCode": keyCode, "text": text}, nil)
	p.call("Input.dispatchKeyEvent", values{"type": "keyUp", "key": key, "code": key, "windowsVirtualKeyCode": keyCode}, nil)
}

// SetFiles sets the files of the file input that matches selector.
func (p *Page) SetFiles(selector string, files ...string) {
	p.t.Helper()
	p.WaitUntil("document.querySelector(" + quote(selector) + ")")
	var e evalResult
	p.call("Runtime.evaluate", values{"expression": "document.querySelector(" + quote(selector) + ")"}, &e)
	p.call("DOM.setFileInputFiles", values{"objectId": e.Result.ObjectID, "files": files}, nil)
}
