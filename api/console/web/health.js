// Cluster health, for the badge in the navigation.

import { groupProblems } from './api/problems.js';
import { store } from './store.js';

/** The number of cluster problems, or -1 while the cluster is not responding. */
export const problems = store(0);

/**
 * @param {import('./api/admin.js').Status | undefined} status
 * @param {unknown} error the error from the last request
 */
export const recordHealth = (status, error) => { problems.set(error ? -1 : status ? groupProblems(status).problems.length : 0); };
