// Reads, stores and validates policy documents.

import { t } from '../language.js';
import { callIAM, listIAM } from './iam.js';
import { ApiError } from './request.js';
import { child, text } from './xml.js';

/** @typedef {import('./sign.js').Session} Session */

/** Indents a document. @param {string} document */
export function pretty(document) {
  try {
    return JSON.stringify(JSON.parse(document), null, 2);
  } catch {
    return document;
  }
}

/** @param {Session} session @param {string} arn */
export async function readPolicy(session, arn) {
  const policy = child(await callIAM(session, 'GetPolicy', { PolicyArn: arn }), 'Policy');
  const version = await callIAM(session, 'GetPolicyVersion', { PolicyArn: arn, VersionId: text(policy, 'DefaultVersionId') });
  return { name: text(policy, 'PolicyName'), attached: Number(text(policy, 'AttachmentCount')), document: pretty(decodeURIComponent(text(version, 'PolicyVersion/Document'))) };
}

/**
 * Stores a new version of a policy. If the version limit is reached, deletes the oldest non-default
 * version and retries.
 * @param {Session} session
 * @param {string} arn
 * @param {string} document
 */
export async function updatePolicy(session, arn, document) {
  const store = () => callIAM(session, 'CreatePolicyVersion', { PolicyArn: arn, PolicyDocument: document, SetAsDefault: 'true' });
  try {
    await store();
  } catch (error) {
    if (!(error instanceof ApiError && error.code === 'LimitExceeded' && error.message.includes('versions'))) {
      throw error;
    }
    const versions = await listIAM(session, 'ListPolicyVersions', 'Versions', { PolicyArn: arn });
    // Versions are listed newest first.
    const old = versions.findLast((v) => text(v, 'IsDefaultVersion') !== 'true');
    await callIAM(session, 'DeletePolicyVersion', { PolicyArn: arn, VersionId: text(old, 'VersionId') });
    await store();
  }
}

/**
 * Validates a policy document and returns an error message, or "". Pass bucket for a bucket policy.
 * JSON syntax is checked locally. The server checks the rest if the user has
 * iam:SimulateCustomPolicy.
 * @param {Session} session
 * @param {string} document
 * @param {string | undefined} bucket
 * @param {AbortSignal} signal
 */
export async function checkPolicy(session, document, bucket, signal) {
  try {
    JSON.parse(document);
  } catch (error) {
    return formatJSONError(document, error instanceof Error ? error.message : '');
  }
  /** @type {Record<string, string>} */
  const policy = bucket ? { ResourcePolicy: document, 'ResourceArns.member.1': 'arn:aws:s3:::' + bucket } : { 'PolicyInputList.member.1': document };
  try {
    await callIAM(session, 'SimulateCustomPolicy', { ...policy, 'ActionNames.member.1': 's3:GetObject' }, signal);
  } catch (error) {
    if (error instanceof ApiError && error.code === 'InvalidInput') {
      // The cause in parentheses is more useful than AWS's generic message.
      return error.message.match(/\((.*)\)$/s)?.[1] ?? error.message;
    }
  }
  return '';
}

/**
 * Formats a JSON.parse error, adding the line number if the browser reports a position.
 * @param {string} document
 * @param {string} message
 */
function formatJSONError(document, message) {
  const position = Number(message.match(/position (\d+)/)?.[1] ?? NaN);
  const line = message.includes('line') || isNaN(position) ? '' : t` (line ${document.slice(0, position).split('\n').length})`;
  return t`This is not valid JSON: ` + message.replace(/^JSON\.parse: /, '').replace(/ in JSON at position \d+.*/, '') + line;
}
