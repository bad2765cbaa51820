// Point-in-time restore. It copies earlier versions, deletes nothing, and keeps objects that were
// created later.

import { t } from '../language.js';
import { readSetting } from './bucket.js';
import { copy } from './copy.js';
import { versionsOf } from './bulk.js';
import { findKey } from './object.js';
import { pool } from './pool.js';
import { text } from './xml.js';

/** @typedef {import('./sign.js').Session} Session */
/** @typedef {import('./s3.js').Entry} Entry */
/** @typedef {import('./s3.js').ObjectError} ObjectError */

const concurrency = 4;

/** Groups versions by key, newest first. @param {AsyncIterable<Entry[]>} pages */
async function* groupByKey(pages) {
  /** @type {Entry[]} */
  let all = [];
  for await (const entries of pages) {
    /** @type {Entry[][]} */
    const whole = [];
    for (const e of entries) {
      if (all.length && all[0].key !== e.key) {
        whole.push(all);
        all = [];
      }
      all.push(e);
    }
    yield whole;
  }
  yield all.length ? [all] : [];
}

/**
 * Returns the version that was current at time, or undefined if there was none or the content is
 * unchanged. Timestamps have a resolution of one second.
 * @param {Entry[]} versions
 * @param {number} time in milliseconds
 */
function versionAt(versions, time) {
  const at = versions.findIndex((v) => Date.parse(v.modified) <= time);
  const [now, then] = [versions[0], versions[at]];
  // An unversioned write may have overwritten the version that was current then.
  const replaced = versions.slice(0, at).some((v) => v.version === 'null');
  return at > 0 && !then.marker && !replaced && (now.marker || now.etag !== then.etag || now.size !== then.size) ? then : undefined;
}

/**
 * Restores the selection to its state at time. Returns the objects that failed.
 * @param {Session} session
 * @param {string} bucket
 * @param {import('./bulk.js').Choice[]} chosen
 * @param {number} time in milliseconds
 * @param {(n: number) => void} progress receives the number of newly restored objects
 * @param {AbortSignal} canceled stops after the objects in progress
 */
export async function restoreToTime(session, bucket, chosen, time, progress, canceled) {
  if (text(await readSetting(session, bucket, 'versioning'), 'Status') !== 'Enabled') {
    throw new Error(t`Enable versioning first. Without it, restoring would permanently overwrite the current objects.`);
  }
  /** @type {ObjectError[]} */
  const failed = [];
  const work = async (/** @type {Entry[]} */ versions) => {
    const then = versionAt(versions, time);
    if (!then || canceled.aborted) {
      return;
    }
    const from = { bucket, key: then.key, version: then.version };
    try {
      await copy(session, from, { bucket, key: then.key, fresh: versions[0].marker }, await findKey(session, from), canceled);
      progress(1);
    } catch (error) {
      if (error !== canceled.reason) {
        failed.push({ key: then.key, code: '', message: error instanceof Error ? error.message : String(error) });
      }
    }
  };
  for await (const whole of groupByKey(versionsOf(session, bucket, chosen))) {
    if (canceled.aborted) {
      break;
    }
    await pool(whole, concurrency, work);
  }
  return failed;
}
