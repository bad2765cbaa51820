// Moves and copies objects and folders within a bucket. A move is a server-side copy followed by a
// delete.

import { t } from '../language.js';
import { copy } from './copy.js';
import { findKey } from './object.js';
import { pool } from './pool.js';
import { ApiError, send } from './request.js';
import { pathOf, walk } from './s3.js';

/** @typedef {import('./sign.js').Session} Session */
/** @typedef {import('./s3.js').ObjectError} ObjectError */
/**
 * An object or folder and its new name.
 * @typedef {{key: string, folder: boolean, to: string}} Move
 */

const concurrency = 4;

/**
 * Reports whether two objects appear to have the same content, based on their headers.
 * @param {Headers} a
 * @param {Headers} b
 */
const same = (a, b) => ['etag', 'content-length', 'content-type'].every((name) => a.get(name) === b.get(name));

/** @param {Session} session @param {string} bucket @param {string} key @param {string} to @param {boolean} keep @param {AbortSignal} canceled */
async function moveObject(session, bucket, key, to, keep, canceled) {
  const from = { bucket, key };
  const found = await findKey(session, from);
  try {
    await copy(session, from, { bucket, key: to, fresh: true }, found, canceled);
  } catch (error) {
    if (!(error instanceof ApiError && error.status === 412)) {
      throw error;
    }
    const there = await findKey(session, { bucket, key: to }).catch((e) => {
      throw e instanceof ApiError && e.status === 404 ? error : new Error(t`An object named ${to} already exists.`);
    });
    if (!same(there.headers, found.headers)) {
      throw new Error(t`An object named ${to} already exists.`);
    }
    // An earlier, interrupted move has already copied the object.
  }
  if (!keep) {
    const headers = { 'if-match': found.headers.get('etag') ?? '*' };
    await send(session, { method: 'DELETE', path: pathOf(bucket, key), headers }).catch((error) => {
      throw new Error(t`The object was copied, but the original could not be deleted. ${error instanceof Error ? error.message : ''}`);
    });
  }
}

/**
 * Moves or copies objects and folders without overwriting existing objects. Returns the objects
 * that failed.
 * @param {Session} session
 * @param {string} bucket
 * @param {Move[]} list
 * @param {boolean} keep copy instead of moving
 * @param {() => void} progress is called for each object
 * @param {AbortSignal} canceled stops after the objects in progress
 */
export async function moveAll(session, bucket, list, keep, progress, canceled) {
  /** @type {ObjectError[]} */
  const failed = [];
  /** @param {{key: string, to: string}} object */
  const work = async ({ key, to }) => {
    if (canceled.aborted) {
      return;
    }
    try {
      await moveObject(session, bucket, key, to, keep, canceled);
      progress();
    } catch (error) {
      if (error !== canceled.reason) {
        failed.push({ key, code: '', message: error instanceof Error ? error.message : String(error) });
      }
    }
  };
  await pool(list.filter((m) => !m.folder), concurrency, work);
  for (const { key: prefix, to } of list.filter((m) => m.folder)) {
    for await (const entries of walk(session, bucket, { prefix })) {
      if (canceled.aborted) {
        return failed;
      }
      await pool(entries.map(({ key }) => ({ key, to: to + key.slice(prefix.length) })), concurrency, work);
    }
  }
  return failed;
}
