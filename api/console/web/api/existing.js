// Finds existing objects, so that an upload does not overwrite them without confirmation.

import { ApiError } from './request.js';
import { walk } from './s3.js';

/** The maximum number of pages to list. If it is reached, the result may be incomplete. */
const maxPages = 100;

/** @param {string[]} keys */
function commonPrefix(keys) {
  let prefix = keys[0] ?? '';
  for (const key of keys) {
    while (!key.startsWith(prefix)) {
      prefix = prefix.slice(0, -1);
    }
  }
  return prefix.isWellFormed() ? prefix : prefix.slice(0, -1); // do not split a surrogate pair
}

/**
 * Returns the subset of keys that already exist.
 * @param {import('./sign.js').Session} session
 * @param {string} bucket
 * @param {string[]} keys
 * @param {AbortSignal} signal
 * @returns {Promise<Set<string>>}
 */
export async function findExisting(session, bucket, keys, signal) {
  const wanted = new Set(keys);
  /** @type {Set<string>} */
  const taken = new Set();
  let pages = 0;
  try {
    for await (const entries of walk(session, bucket, { prefix: commonPrefix(keys), signal })) {
      entries.forEach((e) => wanted.has(e.key) && taken.add(e.key));
      if (++pages === maxPages) {
        break;
      }
    }
  } catch (error) {
    // A user may be allowed to upload but not to list.
    if (!(error instanceof ApiError && error.denied)) {
      throw error;
    }
  }
  return taken;
}
