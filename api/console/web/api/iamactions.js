// Permission checks that let the user pages hide changes that would be denied.

import { useLoad } from '../ui/load.js';
import { callIAM } from './iam.js';
import { isDirectorySession, nameInARN } from './ldap.js';
import { child, children, text } from './xml.js';

/** @typedef {import('./sign.js').Session} Session */

/**
 * Returns the actions that the user's policies deny on a resource, whatever the request's context.
 * @param {Session} session
 * @param {string[]} actions
 * @param {string} resource
 * @param {AbortSignal} signal
 */
async function deniedActions(session, actions, resource, signal) {
  const source = session.arn.replace(/^arn:aws:sts::(\w+):assumed-role\/([^/]+)\/.*/, 'arn:aws:iam::$1:role/$2');
  const names = Object.fromEntries(actions.map((action, i) => [`ActionNames.member.${i + 1}`, 'iam:' + action]));
  const result = await callIAM(session, 'SimulatePrincipalPolicy', { PolicySourceArn: source, 'ResourceArns.member.1': resource, ...names }, signal);
  // A directory user needs no policy to manage their own access keys.
  const allowed = (/** @type {Element} */ e) => text(e, 'EvalDecision') === 'allowed'
    || isDirectorySession(session) && resource === session.arn && text(e, 'EvalActionName').endsWith('AccessKey') && text(e, 'EvalDecision') === 'implicitDeny';
  return children(child(result, 'EvaluationResults'), 'member')
    .filter((e) => !allowed(e) && !child(e, 'MissingContextValues')?.children.length).map((e) => text(e, 'EvalActionName').slice('iam:'.length));
}

/**
 * Returns a function that reports whether the user may perform one of the actions, such as
 * "DeleteUser". If the user may not simulate their own policies, all actions are assumed to be
 * allowed.
 * @param {Session} session
 * @param {string[]} actions
 * @param {string} resource an ARN, or the end of one, such as "user/ann"
 */
export function useIAMPermissions(session, actions, resource) {
  const root = session.arn.endsWith(':root');
  const arn = resource.startsWith('arn:') ? resource : `arn:aws:iam::${session.account}:${resource.replace(/(?<=\/).*/, nameInARN)}`;
  /** @type {string[]} */
  const none = [];
  const { data } = useLoad(async (signal) => (root ? none : deniedActions(session, actions, arn, signal).catch(() => none)), [session, arn, actions.join()]);
  return (/** @type {string} */ action) => root || data !== undefined && !data.includes(action);
}
