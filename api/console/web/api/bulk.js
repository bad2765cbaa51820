// Bulk operations on selected objects and the contents of selected folders.

import { locale, t } from '../language.js';
import { copy } from './copy.js';
import { findKey } from './object.js';
import { pool } from './pool.js';
import { deleteObjects, walk } from './s3.js';

/** @typedef {import('./sign.js').Session} Session */
/** @typedef {import('./s3.js').Entry} Entry */
/** @typedef {import('./s3.js').ObjectError} ObjectError */

/**
 * A selected item: a folder, object, version or delete marker.
 * @typedef {Partial<import('./s3.js').Entry> & {folder?: string, key: string}} Choice
 */

/** The maximum number of objects per delete request. */
const maxDeleteBatch = 1000;

/** Counting stops at this limit, because the user is waiting for the result. */
const maxCounted = 10_000;

/**
 * @typedef {{objects: number, bytes: number, more: boolean, done: boolean}} Size more is set if
 *   counting stopped at the limit
 */

/**
 * Counts the objects in folders, reporting progress after each page.
 * @param {Session} session
 * @param {string} bucket
 * @param {string[]} folders
 * @param {AbortSignal} signal
 * @param {(size: Size) => void} report
 */
export async function countFolders(session, bucket, folders, signal, report) {
  const size = { objects: 0, bytes: 0, more: false, done: false };
  for (const prefix of folders) {
    for await (const entries of walk(session, bucket, { prefix, signal })) {
      size.objects += entries.length;
      size.bytes += entries.reduce((sum, e) => sum + e.size, 0);
      if (size.objects > maxCounted) {
        report({ ...size, more: true, done: true });
        return;
      }
      report({ ...size });
    }
  }
  report({ ...size, done: true });
}

/**
 * Lists all versions and delete markers of the selected objects and of the objects in the selected
 * folders.
 * @param {Session} session
 * @param {string} bucket
 * @param {Choice[]} chosen
 * @returns {AsyncGenerator<Entry[], void>}
 */
export async function* versionsOf(session, bucket, chosen) {
  for (const key of new Set(chosen.flatMap((c) => (c.folder === undefined ? [c.key] : [])))) {
    for await (const entries of walk(session, bucket, { prefix: key, versions: true })) {
      const own = entries.filter((e) => e.key === key);
      yield own;
      if (own.length < entries.length) {
        break; // the remaining keys only share this prefix
      }
    }
  }
  for (const { folder } of chosen) {
    if (folder !== undefined) {
      yield* walk(session, bucket, { prefix: folder, versions: true });
    }
  }
}

/**
 * Lists the selected objects or versions, and the current objects in the selected folders.
 * @param {Session} session
 * @param {string} bucket
 * @param {Choice[]} chosen
 * @returns {AsyncGenerator<{key: string, version?: string}[], void>}
 */
async function* currentOf(session, bucket, chosen) {
  yield chosen.filter((c) => c.folder === undefined);
  for (const { folder } of chosen) {
    if (folder !== undefined) {
      yield* walk(session, bucket, { prefix: folder });
    }
  }
}

/**
 * Deletes the selection, including the contents of folders. Returns the objects that could not be
 * deleted.
 * @param {Session} session
 * @param {string} bucket
 * @param {Choice[]} chosen
 * @param {boolean} allVersions also delete all versions
 * @param {(n: number) => void} progress receives the number of newly deleted objects
 * @param {AbortSignal} canceled stops after the request in progress
 */
export async function deleteChosen(session, bucket, chosen, allVersions, progress, canceled) {
  /** @type {ObjectError[]} */
  const failed = [];
  for await (const entries of allVersions ? versionsOf(session, bucket, chosen) : currentOf(session, bucket, chosen)) {
    if (canceled.aborted) {
      break;
    }
    const refused = await deleteObjects(session, bucket, entries.map(({ key, version }) => ({ key, version })));
    failed.push(...refused);
    progress(entries.length - refused.length);
  }
  return failed;
}

/**
 * Returns a function that finds the delete markers hiding an object. Call it with versions ordered
 * by key and then newest first. It returns a key's markers on reaching the first real version below
 * them. A key that has only markers has nothing to restore.
 */
export function newMarkerFinder() {
  let key = '';
  let open = false;
  /** @type {Entry[]} */
  let markers = [];
  return (/** @type {Entry} */ entry) => {
    if (entry.latest || entry.key !== key) {
      key = entry.key;
      open = true;
      markers = [];
    }
    if (open && entry.marker) {
      markers.push(entry);
      return [];
    }
    const found = open ? markers : [];
    open = false;
    return found;
  };
}

/**
 * Restores the deleted objects in the selection by removing their delete markers. Returns the
 * objects that failed.
 * @param {Session} session
 * @param {string} bucket
 * @param {Choice[]} chosen
 * @param {(n: number) => void} progress receives the number of newly restored objects
 * @param {AbortSignal} canceled stops after the request in progress
 */
export async function restoreChosen(session, bucket, chosen, progress, canceled) {
  /** @type {Map<string, ObjectError>} */
  const failed = new Map();
  /** The version below the delete markers of each key. @type {Map<string, Entry>} */
  const below = new Map();
  /**
   * Restores an object by copying its last version, for users who cannot remove delete markers.
   * @param {ObjectError} refused
   */
  const copyBack = async (refused) => {
    const from = { bucket, key: refused.key, version: below.get(refused.key)?.version };
    try {
      await copy(session, from, { bucket, key: refused.key, fresh: true }, await findKey(session, from), canceled);
    } catch {
      failed.set(refused.key, refused);
    }
  };
  /** @param {Entry[]} markers */
  const remove = async (markers) => {
    for (let i = 0; i < markers.length && !canceled.aborted; i += maxDeleteBatch) {
      const refused = await deleteObjects(session, bucket, markers.slice(i, i + maxDeleteBatch));
      refused.filter((r) => r.code !== 'AccessDenied').forEach((r) => failed.set(r.key, r));
      await pool(new Map(refused.filter((r) => r.code === 'AccessDenied').map((r) => [r.key, r])).values(), 4, copyBack);
    }
    progress([...new Set(markers.map((m) => m.key))].filter((key) => !failed.has(key)).length);
  };
  const above = newMarkerFinder();
  for await (const entries of versionsOf(session, bucket, chosen)) {
    if (canceled.aborted) {
      break;
    }
    await remove(entries.flatMap((entry) => {
      const markers = above(entry);
      if (markers.length) {
        below.set(entry.key, entry);
      }
      return markers;
    }));
  }
  return [...failed.values()];
}

/**
 * Returns a message that summarizes the failures, or "" if there are none.
 * @param {ObjectError[]} failed
 * @param {string} done such as "deleted"
 */
export function summarizeFailures(failed, done) {
  if (!failed.length) {
    return '';
  }
  const { key, message, code } = failed[0];
  const why = `${key}: ${code === 'AccessDenied' ? t`You do not have permission to do this.` : message || code}`;
  return failed.length === 1 ? t`One object could not be ${done}. ${why}` : t`${failed.length.toLocaleString(locale)} objects could not be ${done}. First error: ${why}`;
}
