// Permission checks that let pages hide actions that would be denied.

import { useEffect, useState } from '../vendor/preact.js';
import { address } from './request.js';
import { emptyHash, sign } from './sign.js';

/** @typedef {import('./sign.js').Session} Session */
/** @typedef {'s3:CreateBucket' | 's3:DeleteBucket' | 's3:PutObject' | 's3:DeleteObject' | 's3:GetBucketPolicy' | 's3:GetEncryptionConfiguration' | 's3:GetLifecycleConfiguration'} Action */

const header = 'x-holdfast-may';
const all = 's3:CreateBucket,s3:DeleteBucket,s3:PutObject,s3:DeleteObject,s3:GetBucketPolicy,s3:GetEncryptionConfiguration,s3:GetLifecycleConfiguration';

/**
 * Fetches the allowed actions, which the server reports even if it denies the listing. Older
 * servers do not report them, so all actions are assumed to be allowed.
 * @param {Session} session
 * @param {string} bucket
 * @param {string} folder
 */
async function fetchAllowedActions(session, bucket, folder) {
  /** @type {Record<string, string>} */
  const query = bucket ? { 'max-keys': '0', prefix: folder } : { 'max-buckets': '1' };
  const signed = await sign(session, { service: 's3', method: 'GET', path: '/' + bucket, query, headers: { [header]: all }, hash: emptyHash });
  const response = await fetch(address('/' + bucket, query), { headers: signed, cache: 'no-store', credentials: 'omit' });
  return response.headers.get(header) ?? all;
}

/**
 * Returns a function that reports whether the user can perform an action in a folder. An empty
 * folder means the whole bucket, and an empty bucket means the account. The function returns
 * undefined until the server responds.
 * @param {Session} session
 * @param {string} [bucket]
 * @param {string} [folder]
 * @returns {(action: Action) => boolean | undefined}
 */
export function usePermissions(session, bucket = '', folder = '') {
  const root = session.arn.endsWith(':root');
  const [may, setMay] = useState(/** @type {string | undefined} */ (undefined));
  useEffect(() => {
    let current = true;
    setMay(undefined);
    if (!root) {
      fetchAllowedActions(session, bucket, folder).catch(() => all).then((answer) => current && setMay(answer));
    }
    return () => { current = false; };
  }, [session, bucket, folder]);
  return (action) => root || may?.split(',').includes(action);
}

/**
 * Reports whether the user can read any of the bucket's settings. Returns undefined until the
 * server responds.
 * @param {Session} session
 * @param {string} bucket
 */
export function useCanViewSettings(session, bucket) {
  const may = usePermissions(session, bucket);
  return may('s3:GetBucketPolicy') || may('s3:GetEncryptionConfiguration') || may('s3:GetLifecycleConfiguration');
}
