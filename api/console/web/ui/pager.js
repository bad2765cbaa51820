// Pagination. The server pages forward with continuation tokens, so earlier tokens are kept for
// paging back.

import { html } from '../language.js';
import { Button } from './components.js';
import { useTokens } from './position.js';

/** @typedef {{after: string, page: number, next: (after: string) => void, back: () => void}} Paging */

/**
 * Returns the paging state, which resets to the first page whenever list changes.
 * @param {string} list
 * @returns {Paging}
 */
export function usePager(list) {
  const [tokens, setTokens] = useTokens(list);
  return { after: tokens[tokens.length - 1], page: tokens.length, next: (after) => setTokens([...tokens, after]), back: () => setTokens(tokens.slice(0, -1)) };
}

/** @param {{pager: Paging, next: string}} props */
export function Pager({ pager, next }) {
  if (pager.page === 1 && !next) {
    return null;
  }
  return html`<div class="pager"><span class="muted small">Page ${pager.page}</span>
    <${Button} icon="left" disabled=${pager.page === 1} onClick=${pager.back}>Previous</${Button}>
    <${Button} disabled=${!next} onClick=${() => pager.next(next)}>Next</${Button}></div>`;
}
