// Client for the admin API, which only administrators can call.

import { t } from '../language.js';
import { send } from './request.js';

/** @typedef {import('./sign.js').Session} Session */

/**
 * Sends a GET request to the admin API and returns the JSON response.
 * @param {Session} session
 * @param {string} what such as "drives/drain"
 * @param {Record<string, string>} [query]
 * @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
export const readAdmin = async (session, what, query = {}, signal) => (await send(session, { path: '/-/admin/v1/' + what, query, signal })).json();

/** @param {Session} session @param {string} what @param {Record<string, string>} [query] @returns {Promise<any>} */
export const changeAdmin = async (session, what, query = {}) => (await send(session, { method: 'POST', path: '/-/admin/v1/' + what, query })).json();

/** The timeout for polling requests, in milliseconds. A later response would be stale. */
const pollTimeout = 12_000;

/**
 * Like readAdmin, but with a timeout, so that a node that accepts connections and then hangs is
 * reported as not responding.
 * @param {Session} session
 * @param {string} what
 * @param {AbortSignal} signal
 * @returns {Promise<any>}
 */
export async function pollAdmin(session, what, signal) {
  const limit = AbortSignal.timeout(pollTimeout);
  try {
    return await readAdmin(session, what, {}, AbortSignal.any([signal, limit]));
  } catch (error) {
    throw limit.aborted && !signal.aborted ? new Error(t`The server is not responding. Check the server log and your connection.`) : error;
  }
}

/**
 * The location of a directory that is about to be added as a drive. doubts lists reasons why adding
 * it may be a mistake.
 * @typedef {{path: string, mount_point: string, file_system?: string, total_bytes: number,
 *   free_bytes: number, doubts?: string[]}} Place
 */

/**
 * The estimate for a drain.
 * @typedef {{bytes: number, free_bytes: number, warnings?: string[]}} Drain
 */

/**
 * The number of additional failures that can be tolerated, or -1 if reads or writes are already
 * failing.
 * @typedef {{reads: number, writes: number}} Tolerance
 */

/**
 * @typedef {object} Node
 * @property {string} id
 * @property {string} name
 * @property {string} [zone]
 * @property {string} state
 * @property {boolean} [removed]
 * @property {boolean} alive
 * @property {string} [since]
 * @property {boolean} storage
 * @property {number} drives
 * @property {boolean} empty
 * @property {string} [version]
 * @property {boolean} answered
 */

/**
 * @typedef {object} Drive
 * @property {string} id
 * @property {string} node
 * @property {string} [node_name]
 * @property {string} path
 * @property {string} state
 * @property {boolean} [removed]
 * @property {boolean} alive
 * @property {boolean} [out]
 * @property {string} [reason]
 * @property {boolean} [read_only]
 * @property {boolean} [metadata]
 * @property {boolean} [rotational]
 * @property {number} total_bytes
 * @property {number} free_bytes
 * @property {number} shards
 * @property {number} replicas
 * @property {number} [shards_left]
 * @property {number} [bytes_left]
 * @property {number} [replicas_left]
 */

/**
 * An unreachable drive. Its data is rebuilt from given_up_at, unless too_few_drives is set.
 * @typedef {{drive: string, given_up_at: string, too_few_drives?: boolean}} OfflineDrive
 */

/**
 * The parts of the cluster's status that the console shows.
 * @typedef {object} Status
 * @property {string} scheme
 * @property {string} version
 * @property {string} at
 * @property {Node[]} nodes
 * @property {Drive[]} drives
 * @property {{number: number, leader?: string, trouble?: string[]}[]} groups
 * @property {{full: boolean, below: number, away_drives: number, away_shards: number,
 *   lost_drives: number, corrupt_drives?: number, may_fail_is_lower_bound?: boolean,
 *   excludes_minio_files?: boolean,
 *   may_fail: {drives: Tolerance, nodes?: Tolerance,
 *   zones?: Tolerance}}} redundancy
 * @property {{queued: number, failed_rebuilds: number, repair_after_seconds: number,
 *   rebuilt_bytes?: number, bytes_per_second?: number, eta_seconds?: number, limit_bytes_per_second?: number,
 *   waiting?: OfflineDrive[]}} repair
 * @property {{paused: boolean, limit_bytes_per_second: number, surveyed: boolean,
 *   moved_bytes: number, left_shards: number, left_bytes: number, left_replicas: number,
 *   waiting_shards: number, bytes_per_second: number, eta_seconds?: number}} rebalance
 * @property {{running: boolean, paused?: boolean, done_shards: number, total_shards: number, damaged_shards: number,
 *   wrong_shards?: number, undecided_data?: number, damaged_objects?: number, incomplete?: boolean,
 *   last_complete?: string, nodes?: {began?: string}[]}} scrub
 * @property {{total_bytes: number, free_bytes: number, away_bytes: number, usable_bytes: number,
 *   usable_free_bytes: number, reclaimable_bytes?: number, small_object_overhead_bytes?: number}} capacity
 * @property {import('../pages/scheme.js').Schemes} [schemes]
 * @property {{copies: number, wanted_copies: number, lag_ms: number}} [metadata]
 * @property {{kind: string, node: string, drive?: string, message: string}[]} [slow]
 * @property {string[]} [placement]
 * @property {import('./problems.js').Problem[]} [problems]
 * @property {string[]} [trouble]
 * @property {{name: string, state: string, done: number, total: number, eta_seconds?: number, last_success?: string,
 *   last_error?: string}[]} [jobs]
 */
