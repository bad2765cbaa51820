// Incomplete multipart uploads, whose parts remain on the server.

import { keyHeaders, keyring } from './customerkey.js';
import { ApiError, send } from './request.js';
import { pathOf, readXML } from './s3.js';
import { children, text } from './xml.js';

/** @typedef {import('./sign.js').Session} Session */
/** @typedef {import('./customerkey.js').CustomerKey} CustomerKey */
/** @typedef {{key: string, id: string, began: string}} Unfinished */
/**
 * An uploaded part. sum is its SHA-256 in base64, or "" if another client uploaded it without one.
 * @typedef {{number: number, size: number, etag: string, sum: string}} Part
 */

/**
 * Returns the localStorage key that records an upload started by this browser. Uploads of the same
 * file from another computer must not be resumed here.
 * @param {string} id
 */
const storageKey = (id) => 'upload ' + id;

/**
 * Hashes an object's name for storage, because the browser may be shared.
 * @param {string} bucket
 * @param {string} key
 */
async function hashName(bucket, key) {
  const sum = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(`${bucket}/${key}`));
  return Array.from(new Uint8Array(sum), (b) => b.toString(16).padStart(2, '0')).join('');
}

/** @param {string} id @param {string} bucket @param {string} key */
export const rememberUpload = async (id, bucket, key) => localStorage.setItem(storageKey(id), await hashName(bucket, key));

/**
 * Returns the IDs of the uploads that this browser started for an object. They are tracked locally
 * because users who are restricted to a folder cannot list uploads.
 * @param {string} bucket
 * @param {string} key
 */
export async function localUploadIds(bucket, key) {
  const mark = await hashName(bucket, key);
  return Object.keys(localStorage).filter((name) => name.startsWith(storageKey('')) && localStorage.getItem(name) === mark).map((name) => name.slice(storageKey('').length));
}

/** @param {string} id */
export const forgetUpload = (id) => localStorage.removeItem(storageKey(id));

/** Reports whether this browser started an upload. @param {string} id */
export const isLocalUpload = (id) => localStorage.getItem(storageKey(id)) !== null;

/**
 * Decodes a name from a listing. Names are URL-encoded because XML cannot represent all characters.
 * @param {string} name
 */
const decode = (name) => decodeURIComponent(name.replaceAll('+', ' '));

/**
 * Lists one page of incomplete uploads under a prefix. after is the token returned with the
 * previous page.
 * @param {Session} session
 * @param {string} bucket
 * @param {{prefix?: string, most?: number, after?: string, signal?: AbortSignal}} page
 * @returns {Promise<{uploads: Unfinished[], after: string}>}
 */
export async function listUnfinished(session, bucket, { prefix = '', most = 20, after = '', signal }) {
  const [key, id] = after ? JSON.parse(after) : ['', ''];
  const query = { uploads: '', 'encoding-type': 'url', 'max-uploads': String(most), prefix, ...(key && { 'key-marker': key, 'upload-id-marker': id }) };
  const root = await readXML(session, { path: pathOf(bucket), query, signal });
  return {
    uploads: children(root, 'Upload').map((u) => ({ key: decode(text(u, 'Key')), id: text(u, 'UploadId'), began: text(u, 'Initiated') })),
    after: text(root, 'IsTruncated') === 'true' ? JSON.stringify([decode(text(root, 'NextKeyMarker')), text(root, 'NextUploadIdMarker')]) : '',
  };
}

/**
 * Lists all parts of an upload. An SSE-C upload requires its key in headers.
 * @param {Session} session
 * @param {string} bucket
 * @param {Pick<Unfinished, 'key' | 'id'>} upload
 * @param {Record<string, string>} headers
 * @param {AbortSignal} [signal]
 */
export async function listParts(session, bucket, { key, id }, headers, signal) {
  /** @type {Part[]} */
  const parts = [];
  for (let after = '0'; ;) {
    const root = await readXML(session, { path: pathOf(bucket, key), query: { uploadId: id, 'part-number-marker': after }, headers, signal });
    parts.push(...children(root, 'Part').map((p) => ({ number: Number(text(p, 'PartNumber')), size: Number(text(p, 'Size')), etag: text(p, 'ETag'), sum: text(p, 'ChecksumSHA256') })));
    if (text(root, 'IsTruncated') !== 'true') {
      return parts;
    }
    after = text(root, 'NextPartNumberMarker');
  }
}

/**
 * Returns the number of bytes uploaded so far, or undefined if none of the loaded SSE-C keys
 * matches.
 * @param {Session} session
 * @param {string} bucket
 * @param {Unfinished} upload
 * @returns {Promise<number | undefined>}
 */
export async function storedBytes(session, bucket, upload) {
  for (const key of [undefined, ...keyring.get()]) {
    try {
      return (await listParts(session, bucket, upload, keyHeaders(key))).reduce((sum, p) => sum + p.size, 0);
    } catch (error) {
      // SSE-C returns these for a missing or wrong key.
      if (!(error instanceof ApiError && [400, 403].includes(error.status))) {
        throw error;
      }
    }
  }
  return undefined;
}

/**
 * Deletes an unfinished upload with its parts.
 * @param {Session} session
 * @param {string} bucket
 * @param {Pick<Unfinished, 'key' | 'id'>} upload
 * @param {AbortSignal} [signal]
 */
export async function deleteUnfinished(session, bucket, { key, id }, signal) {
  await send(session, { method: 'DELETE', path: pathOf(bucket, key), query: { uploadId: id }, signal });
  forgetUpload(id);
}
