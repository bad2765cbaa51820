// The user's permissions, as needed by the navigation and some buttons. They only hide inaccessible
// pages; the server enforces access.

import { store } from '../store.js';
import { readAdmin } from './admin.js';
import { callIAM } from './iam.js';
import { ApiError } from './request.js';

/** @typedef {import('./sign.js').Session} Session */
/**
 * @typedef {{cluster: boolean, users: boolean, keys: boolean}} Permissions keys is the permission to
 *   manage one's own access keys
 */

/** The signed-in user's permissions, or null until they are loaded. */
export const permissions = store(/** @type {Permissions | null} */ (null));

/**
 * Resolves to false only if the call is denied. After any other error the page stays visible and
 * reports the problem itself.
 * @param {Promise<unknown>} call
 */
const isAllowed = (call) => call.then(() => true, (error) => !(error instanceof ApiError && error.denied));

/** @param {Session} session */
export async function loadPermissions(session) {
  const root = session.arn.endsWith(':root');
  const [cluster, users, keys] = await Promise.all([
    root && isAllowed(readAdmin(session, 'activity')),
    root && !session.token || isAllowed(callIAM(session, 'ListUsers', { MaxItems: '1' })),
    !root && isAllowed(callIAM(session, 'ListAccessKeys', { MaxItems: '1' })),
  ]);
  permissions.set({ cluster, users, keys });
}
