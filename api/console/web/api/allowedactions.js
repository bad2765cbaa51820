// Permission checks that let pages hide actions that would be denied.

import { useEffect, useState } from '../vendor/preact.js';
import { address } from './request.js';
import { emptyHash, sign } from './sign.js';

/** @typedef {import('./sign.js').Session} Session */

const header = 'x-holdfast-may';
const actions = /** @type {const} */ ([
  's3:CreateBucket', 's3:DeleteBucket', 's3:GetBucketPolicy', 's3:PutBucketPolicy', 's3:DeleteBucketPolicy', 's3:GetEncryptionConfiguration',
  's3:PutEncryptionConfiguration', 's3:GetLifecycleConfiguration', 's3:PutLifecycleConfiguration', 's3:PutBucketCORS', 's3:PutBucketVersioning',
  's3:PutBucketNotification', 's3:PutBucketObjectLockConfiguration', 's3:PutReplicationConfiguration',
  's3:GetObject', 's3:GetObjectVersion', 's3:PutObject', 's3:DeleteObject', 's3:DeleteObjectVersion', 's3:PutObjectTagging',
  's3:PutObjectVersionTagging', 's3:PutObjectLegalHold', 's3:PutObjectRetention', 's3:AbortMultipartUpload',
]);
const all = actions.join(',');

/** Returns undefined until the server responds. @typedef {(action: typeof actions[number]) => boolean | undefined} May */

/**
 * Fetches the allowed actions, which the server reports even if it denies the request. Older
 * servers do not report them, so all actions are assumed to be allowed.
 * @param {Session} session
 * @param {{method: string, path: string, query: Record<string, string>}} request
 */
async function fetchAllowedActions(session, { method, path, query }) {
  const signed = await sign(session, { service: 's3', method, path, query, headers: { [header]: all }, hash: emptyHash });
  const response = await fetch(address(path, query), { method, headers: signed, cache: 'no-store', credentials: 'omit' });
  return response.headers.get(header) ?? all;
}

/** @param {Session} session @param {Parameters<typeof fetchAllowedActions>[1]} request @returns {May} */
function useAllowedActions(session, request) {
  const root = session.arn.endsWith(':root');
  const [may, setMay] = useState(/** @type {string | undefined} */ (undefined));
  useEffect(() => {
    let current = true;
    setMay(undefined);
    if (!root) {
      fetchAllowedActions(session, request).catch(() => all).then((answer) => current && setMay(answer));
    }
    return () => { current = false; };
  }, [session, JSON.stringify(request)]);
  return (action) => root || may?.split(',').includes(action);
}

/**
 * Returns a function that reports whether the user can perform an action in a folder. An empty
 * folder means the whole bucket, and an empty bucket means the account.
 * @param {Session} session
 * @param {string} [bucket]
 * @param {string} [folder]
 */
export const usePermissions = (session, bucket = '', folder = '') => useAllowedActions(session,
  { method: 'GET', path: '/' + bucket, query: bucket ? { 'max-keys': '0', prefix: folder } : { 'max-buckets': '1' } });

/**
 * Like usePermissions, but for one object.
 * @param {Session} session
 * @param {string} bucket
 * @param {string} key
 */
export const useObjectPermissions = (session, bucket, key) => useAllowedActions(session, { method: 'HEAD', path: `/${bucket}/${key}`, query: {} });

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
