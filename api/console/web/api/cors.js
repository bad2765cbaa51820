// Reads and writes the CORS rules of a bucket.

import { deleteSetting, readSetting, writeSetting } from './bucket.js';
import { children, element, s3Document, text } from './xml.js';

/** @typedef {import('./sign.js').Session} Session */

/**
 * @typedef {object} CorsRule
 * @property {string} id
 * @property {true} enabled rules cannot be disabled
 * @property {string[]} origins
 * @property {string[]} methods
 * @property {string[]} headers the allowed request headers
 * @property {string[]} exposed the response headers that the page may read
 * @property {string} seconds the preflight cache time, or "" for the browser default
 * @property {Element} [raw] the rule as it was stored
 */

/** @param {Session} session @param {string} bucket @returns {Promise<CorsRule[]>} */
export async function readCors(session, bucket) {
  return children(await readSetting(session, bucket, 'cors'), 'CORSRule').map((raw) => {
    const list = (/** @type {string} */ name) => children(raw, name).map((e) => e.textContent ?? '');
    return { id: text(raw, 'ID'), enabled: true, origins: list('AllowedOrigin'), methods: list('AllowedMethod'), headers: list('AllowedHeader'), exposed: list('ExposeHeader'), seconds: text(raw, 'MaxAgeSeconds'), raw };
  });
}

/**
 * Stores all rules. Unchanged rules keep their original XML.
 * @param {Session} session
 * @param {string} bucket
 * @param {CorsRule[]} rules
 */
export async function writeCors(session, bucket, rules) {
  if (!rules.length) {
    await deleteSetting(session, bucket, 'cors');
    return;
  }
  const all = (/** @type {string} */ name, /** @type {string[]} */ list) => list.map((value) => element(name, value));
  await writeSetting(session, bucket, 'cors', s3Document('CORSConfiguration', rules.map((r) => (r.raw ? { xml: new XMLSerializer().serializeToString(r.raw) } : element('CORSRule', [
    r.id && element('ID', r.id), ...all('AllowedHeader', r.headers), ...all('AllowedMethod', r.methods), ...all('AllowedOrigin', r.origins), ...all('ExposeHeader', r.exposed), r.seconds && element('MaxAgeSeconds', r.seconds),
  ])))));
}
