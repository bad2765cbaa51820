// Details for the bucket list: size, versioning state and public access.

import { readAdmin } from './admin.js';
import { readSetting } from './bucket.js';
import { pool } from './pool.js';
import { ApiError } from './request.js';
import { pathOf, readXML } from './s3.js';
import { text } from './xml.js';

/** @typedef {import('./sign.js').Session} Session */
/**
 * @typedef {{objects?: number, bytes?: number, versioning?: string, open?: boolean | null}} About a
 *   field is undefined if the user cannot read it
 */

/** The number of buckets queried concurrently. */
const concurrency = 6;

/**
 * Reports whether the bucket's policy or ACL allows anonymous access, or returns null if that
 * cannot be determined. Object ACLs are not considered.
 * @param {Session} session
 * @param {string} bucket
 * @param {AbortSignal} [signal]
 */
export async function isPublic(session, bucket, signal) {
  try {
    return text(await readXML(session, { path: pathOf(bucket), query: { policyStatus: '' }, signal }), 'IsPublic').toLowerCase() === 'true';
  } catch (error) {
    // The bucket has no policy, or the user cannot read it.
    return error instanceof ApiError && [403, 404].includes(error.status) ? false : null;
  }
}

/** @param {Session} session @param {string[]} names sorted @param {AbortSignal} signal @returns {Promise<Map<string, About>>} */
export async function loadBucketDetails(session, names, signal) {
  /** @type {Map<string, About>} */
  const all = new Map(names.map((name) => [name, {}]));
  const ask = async (/** @type {string} */ name) => {
    signal.throwIfAborted(); // the search has changed
    const [open, versioning] = await Promise.all([isPublic(session, name, signal), versioningOf(session, name)]);
    Object.assign(all.get(name) ?? {}, { open, versioning });
  };
  await Promise.all([sizes(session, names, all, signal), pool(names, concurrency, ask)]);
  return all;
}

/** @param {Session} session @param {string} bucket */
const versioningOf = async (session, bucket) => readSetting(session, bucket, 'versioning').then((root) => text(root, 'Status') || 'Off', () => undefined);

/**
 * Adds the bucket sizes, which only administrators can read.
 * @param {Session} session
 * @param {string[]} names
 * @param {Map<string, About>} all
 * @param {AbortSignal} signal
 */
async function sizes(session, names, all, signal) {
  const last = names[names.length - 1];
  let shared = 0;
  while (shared < last.length && names[0][shared] === last[shared]) {
    shared++;
  }
  const prefix = last.slice(0, shared); // limits the buckets whose usage the server computes
  let after = names[0].slice(0, -1); // sorts before the first name
  while (after < last) {
    /** @type {{buckets: {name: string, objects: number, bytes: number}[], after?: string}} */
    const page = await readAdmin(session, 'usage', { prefix, after }, signal).catch((error) => {
      if (error instanceof ApiError && error.denied) {
        return { buckets: [] };
      }
      throw error;
    });
    for (const { name, objects, bytes } of page.buckets) {
      Object.assign(all.get(name) ?? {}, { objects, bytes });
    }
    if (!page.after) {
      return;
    }
    after = page.after;
  }
}
