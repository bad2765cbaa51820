// The operators' API. Only the first root may use it.

import { t } from '../language.js';
import { send } from './request.js';

/** @typedef {import('./sign.js').Session} Session */

/**
 * Calls the operators' API: GET unless change is true. Returns its JSON.
 * @param {Session} session @param {string} what such as "drives/drain" @param {Record<string, string>} [query] @param {AbortSignal} [signal]
 * @returns {Promise<any>}
 */
export const readAdmin = async (session, what, query = {}, signal) => (await send(session, { path: '/-/admin/v1/' + what, query, signal })).json();

/** @param {Session} session @param {string} what @param {Record<string, string>} [query] @returns {Promise<any>} */
export const changeAdmin = async (session, what, query = {}) => (await send(session, { method: 'POST', path: '/-/admin/v1/' + what, query })).json();

/** How long figures may take that a page asks for again and again, in milliseconds. Later they are not those of now. */
const patience = 12_000;

/** Reads figures that a page keeps up to date. A node that accepts connections and does not answer is one that does not respond. @param {Session} session @param {string} what @param {AbortSignal} signal @returns {Promise<any>} */
export async function follow(session, what, signal) {
  const limit = AbortSignal.timeout(patience);
  try {
    return await readAdmin(session, what, {}, AbortSignal.any([signal, limit]));
  } catch (error) {
    throw limit.aborted && !signal.aborted ? new Error(t`The server does not respond. Check its log and the connection.`) : error;
  }
}

/** Where a directory lies that is to become a drive. doubts say why that may be a mistake. @typedef {{path: string, mount_point: string, file_system?: string, total_bytes: number, free_bytes: number, doubts?: string[]}} Place */

/** What a drain would take. @typedef {{bytes: number, free_bytes: number, warnings?: string[]}} Drain */

/** How many more may fail; -1: reads or writes fail already. @typedef {{reads: number, writes: number}} Tolerance */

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
 * @property {number} total_bytes
 * @property {number} free_bytes
 * @property {number} shards
 * @property {number} replicas
 * @property {number} [shards_left]
 * @property {number} [bytes_left]
 * @property {number} [replicas_left]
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
 * @property {{full: boolean, below: number, away_drives: number, away_shards: number, lost_drives: number, may_fail: {drives: Tolerance, nodes?: Tolerance, zones?: Tolerance}}} redundancy
 * @property {{queued: number, failed_rebuilds: number, repair_after_seconds: number, waiting?: {drive: string, given_up_at: string, node?: string, path?: string}[]}} repair
 * @property {{paused: boolean, limit_bytes_per_second: number, surveyed: boolean, moved_bytes: number, left_shards: number, left_bytes: number, left_replicas: number, waiting_shards: number, bytes_per_second: number, eta_seconds?: number}} rebalance
 * @property {{running: boolean, done_shards: number, total_shards: number, damaged_shards: number, wrong_shards?: number, undecided_data?: number, damaged_objects?: number, incomplete?: boolean, last_complete?: string, nodes?: {began?: string}[]}} scrub
 * @property {{total_bytes: number, free_bytes: number, away_bytes: number, usable_bytes: number, usable_free_bytes: number}} capacity
 * @property {string[]} [placement]
 * @property {string[]} [trouble]
 */
