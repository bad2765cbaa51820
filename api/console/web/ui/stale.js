// Display of polled data that becomes stale while the server is not responding.

import { html, locale } from '../language.js';
import { Failure } from './components.js';

/** @param {number} at */
export const clock = (at) => new Date(at).toLocaleTimeString(locale, { timeStyle: 'medium' });

/**
 * Grays out its children while there is an error and shows when they were last updated. at is that
 * time, in milliseconds on the local clock.
 * @param {{error: unknown, at: number, children?: import('../vendor/preact.js').Child}} props
 */
export const Latest = ({ error, at, children }) => html`${Boolean(error) && html`<div class="gap"><${Failure} error=${error} what="view this page anymore" />
    <p class="small since">The data below was last updated at ${clock(at)}.</p></div>`}
  <div class=${error ? 'old' : ''}>${children}</div>`;
