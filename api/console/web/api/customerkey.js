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
const maxFileBytes = 64 << 10;
/** The number of hex digits per line in the output of "xxd -p". */
const xxdLineLength = 60;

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
 * Reads a key from a file: 32 bytes, their base64 or hex, or the output of "holdfast key new". The
 * rules match parseKeyFile in cli/local/customerkey.go, and both are tested against one table.
 * @param {File} file
 */
export async function loadKey(file) {
  if (file.size > maxFileBytes) {
    throw new Error(t`${file.name} is too large to be a key. A key file must contain 32 bytes, either raw or encoded as base64 or hex.`);
  }
  const content = new Uint8Array(await file.arrayBuffer());
  const key = parseRaw(content, file.name) ?? parseText(content, file.name);
  if (!key) {
    throw new Error(t`${file.name} does not contain a key. A key file must contain 32 bytes, either raw or encoded as base64 or hex.`);
  }
  return add(file.name.replace(/\.key$/, ''), key);
}

/** Returns the bytes of a string that has one character per byte. @param {string} text */
const toBytes = (text) => Uint8Array.from(text, (c) => c.charCodeAt(0));

/**
 * Returns the key if the content is 32 bytes and an optional line ending. Throws if the content
 * could also be a different key whose line feeds were converted or that was padded with white space.
 * @param {Uint8Array} content @param {string} name
 */
function parseRaw(content, name) {
  const match = /^([^]{32})(\r?\n)?$/.exec(String.fromCharCode(...content.subarray(0, 2 * keyBytes)));
  if (!match) {
    return undefined;
  }
  const [all, key = '', lineEnding] = match;
  const isText = /^[ -~\t\r\n]*$/.test(key);
  if (lineEnding ? all.slice(0, keyBytes + 1).includes('\r\n') || (isText && /^\s|[ \t\r]$/.test(key)) : isText && key.endsWith('\r')) {
    throw new Error(t`${name} is ambiguous: its line endings (CR or CRLF) or surrounding spaces may belong to the key or may have been added when it was saved. Restore the exact 32 bytes, or save the key in base64.`);
  }
  return toBytes(key);
}

/** Returns the key in a text file, if there is one. @param {Uint8Array} content @param {string} name */
function parseText(content, name) {
  const mark = String.fromCharCode(...content.subarray(0, 2));
  const encoding = mark === '\xff\xfe' ? 'utf-16le' : mark === '\xfe\xff' ? 'utf-16be' : 'utf-8';
  const words = new TextDecoder(encoding).decode(content).split(/\p{White_Space}+/u).filter(Boolean);
  const [first = '', second = '', third, digest] = words;
  if (words.length === 1 && /^[!-~]{32}$/.test(first)) {
    return toBytes(first);
  }
  const hasDigest = words.length === 4 && first === 'key' && third === 'MD5';
  const key = decodeWords(hasDigest || (words.length === 2 && first === 'key') ? [second] : words, name);
  if (key && hasDigest && base64(md5(key)) !== digest) {
    throw new Error(t`The key in ${name} does not match its MD5 digest.`);
  }
  return key;
}

/** Decodes a key in hex or base64, which may be split into words. @param {string[]} words @param {string} name */
function decodeWords(words, name) {
  const text = words.join('').replace(/^["']+/, '').replace(/(?<!["'])["']+$/, '');
  if (/^(0x)?[0-9a-fA-F]{64}$/.test(text)) {
    if (words.length !== 1 && words.length !== keyBytes && words[0]?.length !== xxdLineLength) {
      throw new Error(t`${name} is ambiguous: its groups of hex digits may be byte-swapped or belong to different keys. Save the 64 digits on one line.`);
    }
    return Uint8Array.from(text.slice(-2 * keyBytes).match(/../g) ?? [], (digits) => parseInt(digits, 16));
  }
  // Without padding, several words could be 32 plain characters and a title.
  if (/^([A-Za-z0-9+/]{43}|[\w-]{43})=?$/.test(text) && (words.length === 1 || text.endsWith('='))) {
    return toBytes(atob(text.replaceAll('-', '+').replaceAll('_', '/')));
  }
  return undefined;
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
