// Finds names that contain a text. S3 can only list by prefix, so the browser scans the listing.

import { foldName } from './filenames.js';
import { ApiError } from './request.js';
import { listBuckets, listObjects, listVersions, maxListKeys, pageSize } from './s3.js';

/** @typedef {import('./sign.js').Session} Session */
/** @typedef {import('./s3.js').Entry} Entry */
/**
 * after is the token of the previous page of results. progress receives the number of names that
 * have been scanned, including those of earlier pages.
 * @typedef {{text: string, after: string, signal: AbortSignal, progress: (scanned: number) => void}} Search
 */

/** The maximum number of requests that the scan sends for one page of results. */
const maxScanRequests = 10;
/** The delay before a scan continues past one request, in milliseconds, so that typing cancels it. */
const scanDelay = 300;

/**
 * Returns one page of the items whose names contain the text, ignoring case. Names that start with
 * the exact text come first, because the server finds those immediately in a listing of any size.
 * The page ends when it is full or after maxScanRequests, so it can be empty although more follow.
 * @template T
 * @param {(prefix: string, after: string, most: number) => Promise<{items: T[], after: string}>} list
 * @param {(item: T) => string} nameOf
 * @param {Search} search
 * @returns {Promise<{items: T[], after: string, scanned: number}>}
 */
async function find(list, nameOf, { text, after, signal, progress }) {
  /** @type {{scanning: boolean, token: string, scanned: number}} */
  let { scanning, token, scanned } = after ? JSON.parse(after) : { scanning: false, token: '', scanned: 0 };
  /** @type {T[]} */
  const items = [];
  const unfinished = () => ({ items, scanned, after: JSON.stringify({ scanning, token, scanned }) });
  if (!scanning) {
    const page = await list(text, token, pageSize);
    items.push(...page.items);
    token = page.after;
    if (token) {
      return unfinished();
    }
    scanning = true;
  }
  const wanted = foldName(text.trim() || text);
  for (let requests = 0; requests < maxScanRequests && items.length < pageSize; requests++) {
    if (requests === 1) {
      await new Promise((resume) => { setTimeout(resume, scanDelay); });
    }
    signal.throwIfAborted();
    const page = await list('', token, maxListKeys).catch((error) => {
      if (error instanceof ApiError && error.denied) { // a policy may allow only certain prefixes
        return { items: /** @type {T[]} */ ([]), after: '' };
      }
      throw error;
    });
    items.push(...page.items.filter((item) => !nameOf(item).startsWith(text) && foldName(nameOf(item)).includes(wanted)));
    progress(scanned += page.items.length);
    token = page.after;
    if (!token) {
      return { items, scanned, after: '' };
    }
  }
  return unfinished();
}

/**
 * Searches a folder. If deep is set, it searches the paths of all objects below the folder.
 * @param {Session} session
 * @param {string} bucket
 * @param {{folder: string, versions: boolean, deep: boolean}} scope
 * @param {Search} search
 */
export async function findObjects(session, bucket, { folder, versions, deep }, search) {
  /** @param {string} prefix @param {string} after @param {number} most */
  const list = async (prefix, after, most) => {
    const page = await (versions ? listVersions : listObjects)(session, bucket, { prefix: folder + prefix, delimiter: deep ? '' : '/', after, most, signal: search.signal });
    return { items: [...page.folders, ...page.entries], after: page.after };
  };
  const { items, ...rest } = await find(list, (item) => (typeof item === 'string' ? item : item.key).slice(folder.length), search);
  return { folders: items.filter((item) => typeof item === 'string'), entries: items.filter((item) => typeof item !== 'string'), ...rest };
}

/** @param {Session} session @param {Search} search */
export async function findBuckets(session, search) {
  /** @param {string} prefix @param {string} after @param {number} most */
  const list = async (prefix, after, most) => {
    const page = await listBuckets(session, { prefix, after, most, signal: search.signal });
    return { items: page.buckets, after: page.after };
  };
  const { items, ...rest } = await find(list, (bucket) => bucket.name, search);
  return { buckets: items, ...rest };
}
