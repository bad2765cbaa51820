// A hook that loads data for a component.

import { useCallback, useEffect, useRef, useState } from '../vendor/preact.js';

/**
 * Calls load immediately and whenever a value in deps changes. If every is set, it also polls at
 * that interval in milliseconds while the page is visible, keeping the previous data during each
 * reload.
 * @template T
 * @param {(signal: AbortSignal) => Promise<T>} load
 * @param {unknown[]} deps
 * @param {number} [every]
 * @returns {{data: T | undefined, error: unknown, loading: boolean, reload: () => Promise<void>}}
 */
export function useLoad(load, deps, every = 0) {
  const [state, setState] = useState(/** @type {{data: T | undefined, error: unknown, loading: boolean}} */ ({ data: undefined, error: null, loading: true }));
  /** @type {{current: AbortController | null}} */
  const running = useRef(null);
  const newest = useRef(load);
  newest.current = load; // a saved reference to reload must use the latest load
  const reload = useCallback(async () => {
    running.current?.abort();
    const abort = new AbortController();
    running.current = abort;
    setState((s) => ({ ...s, loading: true }));
    try {
      const data = await newest.current(abort.signal);
      if (!abort.signal.aborted) {
        setState({ data, error: null, loading: false });
      }
    } catch (error) {
      if (!abort.signal.aborted) {
        setState((s) => ({ ...s, error, loading: false }));
      }
    } finally {
      if (running.current === abort) {
        running.current = null;
      }
    }
  }, []);
  useEffect(() => {
    setState({ data: undefined, error: null, loading: true });
    reload();
    const timer = every ? setInterval(() => { if (!document.hidden && !running.current) { reload(); } }, every) : 0;
    return () => { clearInterval(timer); running.current?.abort(); };
  }, [...deps, every]);
  return { ...state, reload };
}
