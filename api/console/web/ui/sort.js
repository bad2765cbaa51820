// Tables that are sorted by clicking a column heading.

import { html, useState } from '../language.js';

/** @typedef {{by: string, down: boolean, choose: (by: string) => void}} Order */

/** @param {string} first the initial sort column @returns {Order} */
export function useOrder(first) {
  const [{ by, down }, set] = useState({ by: first, down: false });
  return { by, down, choose: (next) => set({ by: next, down: next === by && !down }) };
}

/**
 * Returns the rows in sorted order. Strings are sorted naturally, with "file 9" before "file 10".
 * @template T
 * @param {T[]} rows
 * @param {Order} order
 * @returns {T[]}
 */
export function sorted(rows, { by, down }) {
  const value = (/** @type {any} */ row) => row[by] ?? '';
  const compare = (/** @type {T} */ a, /** @type {T} */ b) => (typeof value(a) === 'number' || typeof value(b) === 'number' ? Number(value(a)) - Number(value(b))
    : value(a).localeCompare(value(b), undefined, { numeric: true, sensitivity: 'base' }));
  return [...rows].sort((a, b) => (down ? -compare(a, b) : compare(a, b)));
}

/**
 * A sortable column heading.
 * @param {{order: Order, by: string, class?: string, children?: unknown}} props
 */
export const SortHead = ({ order, by, class: extra = '', children }) => html`<th class=${extra} aria-sort=${order.by !== by ? undefined : order.down ? 'descending' : 'ascending'}>
  <button type="button" class="sort" onClick=${() => order.choose(by)}>${children}</button></th>`;
