// Progress estimates for background jobs. The server reports only the remaining work, so the page
// records the initial amount.

import { t } from '../language.js';
import { duration } from '../ui/format.js';

/** @type {Map<string, {left: number, at: number}>} */
const began = new Map();

/**
 * Returns the completed fraction of a job and a string with the remaining time, which is "" if not
 * yet known.
 * @param {string} job
 * @param {number} left the remaining work, in any unit
 */
export function progress(job, left) {
  const now = Date.now();
  const first = began.get(job);
  if (!first || left > first.left || left === 0) { // the job is new, has grown or has finished
    began.set(job, { left, at: now });
    return { part: left ? 0 : 1, text: '' };
  }
  const done = first.left - left;
  return { part: done / first.left, text: done ? t`, about ${duration((left * (now - first.at)) / done / 1000)} left` : '' };
}
