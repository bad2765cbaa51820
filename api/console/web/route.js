// Routing. The current page is stored in the URL fragment, which the browser does not send to the
// server: #/objects/BUCKET/PREFIX.

import { store } from './store.js';

const read = () => location.hash.replace(/^#\/?/, '').split('/').map((part) => {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
});

/** The segments of the URL fragment. @type {import('./store.js').Store<string[]>} */
export const route = store(read());

addEventListener('hashchange', () => route.set(read()));

/** Returns the URL of a page. Slashes within a segment are escaped. @param {string[]} parts */
export const link = (...parts) => '#/' + parts.map(encodeURIComponent).join('/');

/** @param {string[]} parts */
export const open = (...parts) => { location.hash = link(...parts); };
