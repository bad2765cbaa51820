// What somebody may see, as far as the navigation and some buttons have to know. The server decides; this only spares people pages that are closed to them.

import { store } from '../store.js';
import { readAdmin } from './admin.js';
import { callIAM } from './iam.js';
import { ApiError } from './request.js';

/** @typedef {import('./sign.js').Session} Session */
/** @typedef {{cluster: boolean, users: boolean, keys: boolean}} Rights keys: to manage the own access keys */

/** Those of whoever is signed in; null until they are known. */
export const rights = store(/** @type {Rights | null} */ (null));

/** Without an answer the page is shown, and says what is wrong. @param {Promise<unknown>} call */
const may = (call) => call.then(() => true, (error) => !(error instanceof ApiError && error.denied));

/** @param {Session} session */
export async function findRights(session) {
  const root = session.arn.endsWith(':root');
  const [cluster, users, keys] = await Promise.all([
    root && may(readAdmin(session, 'activity')),
    root && !session.token || may(callIAM(session, 'ListUsers', { MaxItems: '1' })),
    !root && may(callIAM(session, 'ListAccessKeys', { MaxItems: '1' })),
  ]);
  rights.set({ cluster, users, keys });
}
