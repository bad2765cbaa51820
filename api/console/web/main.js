// Entry point. Starts the console, or the share link page, which requires no sign-in.

import { html, render } from './language.js';
import { takeLink } from './api/shared.js';
import { App } from './app.js';
import { Shared } from './pages/shared.js';
import { syncTabs, restore } from './session.js';

const link = takeLink();
const page = /** @type {Element} */ (document.getElementById('app'));
if (link === undefined) {
  syncTabs();
  restore().finally(() => render(html`<${App} />`, page));
} else {
  render(html`<${Shared} text=${link} />`, page);
}
