// List positions. Each is tied to a browser history entry, so that Back restores the list page and
// the scroll position.

import { useLayoutEffect, useState } from '../vendor/preact.js';

/**
 * lists holds, for each list, the continuation tokens up to the current page.
 * @typedef {{scroll?: number, lists: Record<string, string[]>}} Place
 */

/** @type {Map<string, Place>} */
const places = new Map();
/** The maximum number of history entries to track. */
const maxEntries = 200;

/** Returns the position for the current history entry. @returns {Place} */
function currentPosition() {
  const id = history.state?.place ?? crypto.randomUUID();
  if (!history.state?.place) {
    history.replaceState({ ...history.state, place: id }, '');
  }
  const place = places.get(id) ?? { lists: {} };
  places.set(id, place);
  if (places.size > maxEntries) {
    places.delete(places.keys().next().value ?? '');
  }
  return place;
}

/**
 * Like useState, but stores a list's continuation tokens with the history entry.
 * @param {string} list
 * @returns {[string[], (tokens: string[]) => void]}
 */
export function useTokens(list) {
  const [, render] = useState({});
  const place = currentPosition();
  return [place.lists[list] ?? [''], (tokens) => { place.lists[list] = tokens; place.scroll = 0; scrollTo(0, 0); render({}); }];
}

/**
 * Restores the scroll position once the list is ready, and tracks later scrolling.
 * @param {boolean} ready
 */
export function useScroll(ready) {
  const place = currentPosition();
  useLayoutEffect(() => {
    if (!ready) {
      return;
    }
    if (place.scroll) {
      scrollTo(0, place.scroll);
    }
    const keep = () => { place.scroll = scrollY; };
    addEventListener('scroll', keep);
    return () => removeEventListener('scroll', keep);
  }, [place, ready]);
}
