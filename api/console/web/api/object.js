// Operations on one object: headers, data, tags and locks.

import { t } from '../language.js';
import { keyHeaders, keyring } from './customerkey.js';
import { ApiError, send } from './request.js';
import { checksum, pathOf, readXML } from './s3.js';
import { child, children, element, s3Document, text } from './xml.js';

/** @typedef {import('./sign.js').Session} Session */
/** @typedef {{bucket: string, key: string, version?: string}} Name */

/** Thrown when an object uses SSE-C and none of the loaded keys matches. */
export class NeedsKey extends Error {
  constructor() {
    super(t`This object is encrypted with a customer-provided key (SSE-C). Load the key on the “SSE-C keys” page and try again.`);
  }
}

/** @param {Name} name @param {Record<string, string>} [more] */
const request = ({ bucket, key, version }, more = {}) => ({ path: pathOf(bucket, key), query: { ...more, ...(version && { versionId: version }) } });

/**
 * Reads an object's headers and, if it uses SSE-C, finds the matching key. Throws NeedsKey if no
 * loaded key matches.
 * @param {Session} session
 * @param {Name} name
 * @returns {Promise<{headers: Headers, customerKey?: import('./customerkey.js').CustomerKey}>}
 */
export async function findKey(session, name) {
  try {
    return { headers: (await send(session, { method: 'HEAD', ...request(name) })).headers };
  } catch (error) {
    if (error instanceof ApiError && error.status === 405) {
      throw new Error(t`This version is a delete marker and has no data.`);
    }
    // An SSE-C object returns 400 without a key.
    if (!(error instanceof ApiError && error.status === 400)) {
      throw error;
    }
    if (session.token) { // an expired token also returns 400, and only GET returns the error code
      await readBody(session, name, { first: 1 }).catch((why) => { if (why.code !== 'InvalidRequest') { throw why; } });
    }
  }
  for (const customerKey of keyring.get()) {
    try {
      return { headers: (await send(session, { method: 'HEAD', ...request(name), headers: keyHeaders(customerKey) })).headers, customerKey };
    } catch (error) {
      if (!(error instanceof ApiError && error.status === 403)) { // 403 means that the key is wrong
        throw error;
      }
    }
  }
  throw new NeedsKey();
}

/**
 * Returns the name under which the bucket has registered the SSE-C key of a version, or ''. It does
 * not need the key. Only the newest 1,000 versions of the object are searched.
 * @param {Session} session
 * @param {Name} name
 * @param {AbortSignal} signal
 * @returns {Promise<string>}
 */
export async function registeredKeyName(session, { bucket, key, version }, signal) {
  const query = { 'customer-key-versions': '', prefix: key, 'max-keys': version ? '1000' : '1' };
  /** @type {{uses: {key: string, versionId: string, keyName?: string}[]}} */
  const { uses } = await (await send(session, { path: pathOf(bucket), query, signal })).json();
  return uses.find((use) => use.key === key && (!version || use.versionId === version))?.keyName ?? '';
}

/**
 * Reads an object or a range of it.
 * @typedef {object} How
 * @property {import('./customerkey.js').CustomerKey} [customerKey]
 * @property {number} [from] the first byte
 * @property {number} [first] the maximum number of bytes to read
 * @property {string} [etag] fail if the object's ETag differs
 * @property {boolean} [raw] return the stored bytes without decompressing them
 * @property {AbortSignal} [signal]
 * @param {Session} session
 * @param {Name} name
 * @param {How} how
 */
export function readBody(session, name, { customerKey, from = 0, first = 0, etag, raw = false, signal }) {
  const range = (from > 0 || first > 0) && { range: `bytes=${from}-${first > 0 ? from + first - 1 : ''}` };
  return send(session, { ...request(name, raw ? rawBytes : {}), headers: { ...keyHeaders(customerKey), ...range, ...(etag && { 'if-match': etag }) }, signal });
}

/**
 * Query parameters that prevent the browser from decompressing an object that has a
 * Content-Encoding.
 * @type {Record<string, string>}
 */
export const rawBytes = { 'response-content-encoding': 'identity' };

/** @typedef {{key: string, value: string}} Tag */

/** @param {Session} session @param {Name} name @returns {Promise<Tag[]>} */
export async function getTags(session, name) {
  const root = await readXML(session, request(name, { tagging: '' }));
  return children(child(root, 'TagSet'), 'Tag').map((t) => ({ key: text(t, 'Key'), value: text(t, 'Value') }));
}

/** @param {Session} session @param {Name} name @param {Tag[]} tags */
export async function putTags(session, name, tags) {
  const body = s3Document('Tagging', [element('TagSet', tags.map(({ key, value }) => element('Tag', [element('Key', key), element('Value', value)])))]);
  await send(session, { method: 'PUT', ...request(name, { tagging: '' }), headers: await checksum(body), body });
}

/** @typedef {{hold: boolean, mode: string, until: string}} Lock */

/** Returns the legal hold and retention of a version. @param {Headers} headers @returns {Lock} */
export const lockOf = (headers) => ({
  hold: headers.get('x-amz-object-lock-legal-hold') === 'ON',
  mode: headers.get('x-amz-object-lock-mode') ?? '',
  until: headers.get('x-amz-object-lock-retain-until-date') ?? '',
});

/** @param {Session} session @param {Name} name @param {boolean} on */
export async function putHold(session, name, on) {
  const body = s3Document('LegalHold', [element('Status', on ? 'ON' : 'OFF')]);
  await send(session, { method: 'PUT', ...request(name, { 'legal-hold': '' }), headers: await checksum(body), body });
}

/**
 * Sets the retention. If until has no time zone, it is interpreted as local time.
 * @param {Session} session
 * @param {Name} name
 * @param {{mode: string, until: string, bypass: boolean}} retention
 */
export async function putRetention(session, name, { mode, until, bypass }) {
  const body = s3Document('Retention', mode ? [element('Mode', mode), element('RetainUntilDate', new Date(until).toISOString())] : []);
  const headers = { ...(bypass && { 'x-amz-bypass-governance-retention': 'true' }), ...await checksum(body) };
  await send(session, { method: 'PUT', ...request(name, { retention: '' }), headers, body });
}
