// AWS CLI commands for users to copy. They never contain credentials or encryption keys.

import { safeName } from './filenames.js';

/** Matches characters that a terminal interprets or does not display. */
const invisible = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/u;

/** Matches characters that could escape POSIX quoting if a command is pasted into cmd.exe or PowerShell. */
const unsafeOnWindows = /['"\u2018-\u201f&|<>^%]/;

/** Quotes one argument, which must not contain quotes, for bash or zsh. @param {string} text */
function shellQuote(text) {
  if (/^[\w./:@%+,-][\w./:@%+,=-]*$/.test(text)) {
    return text;
  }
  if (!invisible.test(text)) {
    return `'${text}'`;
  }
  const octal = (/** @type {string} */ c) => Array.from(new TextEncoder().encode(c), (byte) => '\\' + byte.toString(8).padStart(3, '0')).join('');
  return `$'${Array.from(text, (c) => (invisible.test(c) || '\\!'.includes(c) ? octal(c) : c)).join('')}'`;
}

/** @typedef {{endpoint: string, region: string, bucket: string, key: string, version?: string, customerKey?: boolean}} Location */

/** Returns a command, or "" if it is not safe in every shell. @param {Location} at @param {string[]} words */
function aws({ endpoint, region }, words) {
  const all = ['aws', '--endpoint-url', endpoint, '--region', region, ...words];
  return all.some((word) => unsafeOnWindows.test(word)) ? '' : all.map(shellQuote).join(' ');
}

/** @param {{bucket: string, key: string}} at */
export const s3Path = ({ bucket, key }) => `s3://${bucket}/${key}`;

/** Returns the s3:// path, or "" if it has invisible characters. @param {{bucket: string, key: string}} at */
export const copyablePath = (at) => (invisible.test(s3Path(at)) ? '' : s3Path(at));

/** Returns the command that lists a folder, or "" if there is none. @param {Location} at */
export const listCommand = (at) => aws(at, ['s3', 'ls', s3Path(at)]);

/**
 * Returns the command that downloads an object, or "" if there is none. An SSE-C key is read from
 * the file my.key.
 * @param {Location} at
 */
export function downloadCommand(at) {
  const { bucket, key, version, customerKey } = at;
  const file = './' + safeName(key.split('/').filter(Boolean).pop() ?? '');
  if (!version && !key.endsWith('/')) {
    return aws(at, ['s3', 'cp', s3Path(at), file, ...(customerKey ? ['--sse-c', 'AES256', '--sse-c-key', 'fileb://my.key'] : [])]);
  }
  // The AWS CLI would replace such a value with the content of a local file, and send it.
  if ([bucket, key, version ?? ''].some((value) => /^(fileb?|https?):\/\//.test(value))) {
    return '';
  }
  return aws(at, ['s3api', 'get-object', `--bucket=${bucket}`, `--key=${key}`, ...(version ? [`--version-id=${version}`] : []),
    ...(customerKey ? ['--sse-customer-algorithm', 'AES256', '--sse-customer-key', 'fileb://my.key'] : []), file]);
}
