// Display text for audit log entries.

import { directoryUser } from '../api/ldap.js';
import { t } from '../language.js';

/** @typedef {{objectName: string, versionId?: string, deleteMarker?: boolean, removed?: boolean, error?: string}} Named */
/** @typedef {{name: string, bucket?: string, object?: string, versionId?: string, deleteMarker?: boolean, removed?: boolean, objects?: Named[], source?: {bucket: string, object: string}, status?: string, statusCode?: number, rx: number, tx: number, timeToResponseInNS: string | number}} Api */

/**
 * An audit log entry as returned by the server. Times come from the nodes' clocks.
 * @typedef {object} Line
 * @property {string} time
 * @property {string} node
 * @property {number} seq
 * @property {string} trigger
 * @property {boolean} [changes]
 * @property {Api} [api]
 * @property {string} [event]
 * @property {string} [remotehost]
 * @property {string} [requestID]
 * @property {string} [userAgent]
 * @property {string} [accessKey]
 * @property {string} [claimedAccessKey]
 * @property {string[]} [parentKeys]
 * @property {string} [newAccessKey]
 * @property {string} [issuer]
 * @property {string} [subject]
 * @property {string} [user]
 * @property {string} [error]
 * @property {Record<string, string>} [request]
 * @property {unknown} [before]
 * @property {unknown} [after]
 */

/** Display names of the most common operations. @type {Record<string, string>} */
const words = {
  GetObject: t`Read the data`, HeadObject: t`Read metadata`, PutObject: t`Uploaded`, CompleteMultipartUpload: t`Uploaded`, CreateMultipartUpload: t`Started an upload`, UploadPart: t`Uploaded a part`, AbortMultipartUpload: t`Aborted an upload`,
  CopyObject: t`Copied to here`, DeleteObject: t`Deleted`, DeleteObjects: t`Deleted`, ListObjectsV2: t`Listed`, ListObjects: t`Listed`, ListObjectVersions: t`Listed versions`, ListBuckets: t`Listed buckets`,
  CreateBucket: t`Created the bucket`, DeleteBucket: t`Deleted the bucket`, GetObjectTagging: t`Read tags`, PutObjectTagging: t`Changed tags`, PutBucketPolicy: t`Changed the bucket policy`,
};

/** @param {Line} l @param {string} [object] the object whose history is shown */
export function actionName(l, object) {
  const done = object ? l.api?.objects?.find((o) => o.objectName === object) ?? l.api : l.api?.objects?.[0] ?? l.api;
  if (done?.removed) { // deleting a delete marker restores the object
    return done.deleteMarker ? t`Restored` : t`Permanently deleted a version`;
  }
  if (object && l.api?.source?.object === object && l.api.object !== object) {
    return t`Copied from here`;
  }
  return words[l.api?.name ?? ''] ?? l.api?.name ?? l.event ?? '';
}

/**
 * Returns the caller's display name, following Entry.Caller in internal/audit.
 * @param {Line} l
 * @returns {string}
 */
export function callerName(l) {
  const resource = (l.user ?? '').replace(/^arn:(?:[^:]*:){4}/, '');
  if (resource.startsWith('user/')) {
    const name = directoryUser(l.user ?? '') || resource.slice(resource.lastIndexOf('/') + 1);
    return /^(root|lifecycle|anonymous|anonym|holdfast)$/i.test(name) ? `user/${name}` : name;
  }
  if (resource || l.subject) {
    return resource.replace(/^assumed-role\//, 'role/') || `oidc/${l.subject}`;
  }
  const claimed = l.claimedAccessKey || l.accessKey; // release 0.3.0 wrote unverified keys as accessKey
  if (claimed) {
    return t`Unverified: ${claimed}`;
  }
  return l.trigger === 'incoming' ? t`Anonymous` : 'Holdfast';
}

/**
 * Returns the name of the resource that an entry refers to.
 * @param {Line} l
 * @param {string} object the object whose history is shown, or ""
 */
export function resourceName({ api, request }, object) {
  const many = api?.objects ?? [];
  const names = many.length && !object ? `${many[0].objectName}${many.length > 1 ? t` and ${many.length - 1} more` : ''}` : api?.object ?? '';
  return names || api?.bucket ? [api?.bucket, names].filter(Boolean).join('/') : Object.entries(request ?? {}).map(([k, v]) => `${k} ${v}`).join(', ');
}

/**
 * Returns the badge for an unsuccessful request. In a multi-object request, each object has its own
 * result.
 * @param {Line} l
 * @param {string} object
 * @returns {[kind: string, text: string]}
 */
export function outcome({ api, error }, object) {
  const status = api?.statusCode ?? 0;
  const own = (api?.objects ?? []).filter((o) => !object || o.objectName === object);
  const wrong = own.filter((o) => o.error);
  if (status >= 500) {
    return ['bad', t`Failed`];
  }
  if (wrong.length && wrong.length < own.length) {
    return ['bad', t`Failed for ${wrong.length} of ${own.length}`];
  }
  if (status === 401 || status === 403 || wrong.length && wrong.every((o) => o.error === 'AccessDenied')) {
    return ['warn', t`Denied`];
  }
  if (wrong.length) {
    return ['bad', t`Failed`];
  }
  return status === 404 ? ['', t`Not found`] : status >= 400 || !status && error ? ['warn', t`Rejected`] : ['', ''];
}
