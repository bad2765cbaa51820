// Observable values shared between components.

import { useEffect, useState } from './vendor/preact.js';

/**
 * @template T
 * @typedef {{get: () => T, set: (value: T) => void, watch: (call: () => void) => () => void}} Store
 */

/** @template T @param {T} value @returns {Store<T>} */
export function store(value) {
  /** @type {Set<() => void>} */
  const watchers = new Set();
  return {
    get: () => value,
    set(next) {
      value = next;
      watchers.forEach((call) => call());
    },
    watch(call) {
      watchers.add(call);
      return () => watchers.delete(call);
    },
  };
}

/**
 * Returns the store's value and re-renders the component when it changes.
 * @template T
 * @param {Store<T>} from
 * @returns {T}
 */
export function useStore(from) {
  const [value, setValue] = useState(from.get());
  useEffect(() => {
    const update = () => setValue(() => from.get());
    update();
    return from.watch(update);
  }, [from]);
  return value;
}
