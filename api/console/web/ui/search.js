// The progress of a search that scans a listing.

import { html, t } from '../language.js';
import { Button } from './components.js';
import { plural } from './format.js';

/** Shown while a page of results is loading. @param {{scanned: number}} props */
export const Searching = ({ scanned }) => html`<div class="loading" role="status"><div class="spinner"></div>
  <p class="muted small">${t`Searching: ${plural(scanned, 'name')} checked`}</p></div>`;

/**
 * Offers to continue a search that has stopped before the end of the listing.
 * @param {{result: {after: string, scanned?: number}, pager: import('./pager.js').Paging}} props
 */
export const ContinueSearch = ({ result: { after, scanned }, pager }) => Boolean(after && scanned) && html`<div class="bar" role="status">
  <span>${t`The search has checked ${plural(scanned ?? 0, 'name')}. There may be more matches.`}</span>
  <${Button} icon="search" onClick=${() => pager.next(after)}>Continue search</${Button}></div>`;
