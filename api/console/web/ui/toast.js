// Toasts: short messages that disappear automatically. Screen readers announce them.

import { html } from '../language.js';
import { store, useStore } from '../store.js';

const toasts = store(/** @type {{id: number, text: string}[]} */ ([]));
let last = 0;
const shown = 5000;

/** @param {string} text */
export function toast(text) {
  const id = ++last;
  toasts.set([...toasts.get(), { id, text }]);
  setTimeout(() => toasts.set(toasts.get().filter((t) => t.id !== id)), shown);
}

export const Toasts = () => html`<div class="toasts" role="status" aria-live="polite">${useStore(toasts).map(({ id, text }) => html`<div key=${id}>${text}</div>`)}</div>`;
