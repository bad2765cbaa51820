// SSE-C keys. They are held only in this module's memory and are never written to storage, a URL or
// a message.

import { t } from '../language.js';
import { store } from '../store.js';
import { md5 } from './md5.js';

/**
 * @typedef {object} CustomerKey
 * @property {string} name the display name
 * @property {string} id the MD5 in base64, which is not secret
 * @property {Uint8Array<ArrayBuffer>} bytes
 */

/** The keys loaded in this page. */
export const keyring = store(/** @type {CustomerKey[]} */ ([]));

const keyBytes = 32;

/** @param {Uint8Array} bytes */
const base64 = (bytes) => btoa(String.fromCharCode(...bytes));

/** @param {string} name @param {Uint8Array<ArrayBuffer>} bytes */
function add(name, bytes) {
  const key = { name, id: base64(md5(bytes)), bytes };
  const known = keyring.get().find((k) => k.id === key.id);
  if (known) {
    return known;
  }
  keyring.set([...keyring.get(), key]);
  return key;
}

/** Generates a key. @param {string} name */
export const generateKey = (name) => add(name, crypto.getRandomValues(new Uint8Array(keyBytes)));

/**
 * Reads a key from a file: 32 bytes, their base64 or hex, or the output of "holdfast key new".
 * @param {File} file
 */
export async function loadKey(file) {
  if (file.size > 4096) {
    throw new Error(t`${file.name} is too large to be a key. A key file must contain 32 bytes, either raw or encoded as base64 or hex.`);
  }
  const raw = new Uint8Array(await file.arrayBuffer());
  return add(file.name.replace(/\.key$/, ''), raw.length === keyBytes ? raw : fromText(new TextDecoder().decode(raw), file.name));
}

/** @param {string} text @param {string} name @returns {Uint8Array<ArrayBuffer>} */
function fromText(text, name) {
  for (const word of text.replaceAll('\0', '').split(/\s+/)) {
    if (/^[0-9a-f]{64}$/i.test(word)) {
      return new Uint8Array(word.match(/../g)?.map((h) => parseInt(h, 16)) ?? []);
    }
    if (/^[A-Za-z0-9+/]{43}=?$/.test(word)) {
      return Uint8Array.from(atob(word), (c) => c.charCodeAt(0));
    }
  }
  throw new Error(t`${name} does not contain a key. A key file must contain 32 bytes, either raw or encoded as base64 or hex.`);
}

/** Zeroes a key and removes it from the keyring. @param {CustomerKey} key */
export function forgetKey(key) {
  key.bytes.fill(0);
  keyring.set(keyring.get().filter((k) => k !== key));
}

export const forgetAllKeys = () => keyring.get().forEach(forgetKey);

/**
 * Returns the SSE-C request headers for a key.
 * @param {CustomerKey | undefined} key
 * @returns {Record<string, string>}
 */
export function keyHeaders(key) {
  const prefix = 'x-amz-server-side-encryption-customer-';
  return key ? { [prefix + 'algorithm']: 'AES256', [prefix + 'key']: base64(key.bytes), [prefix + 'key-md5']: key.id } : {};
}
