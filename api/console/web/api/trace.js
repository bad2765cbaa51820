// Reads the live trace of all nodes.

import { t } from '../language.js';
import { ApiError, readChunk, send } from './request.js';

/**
 * The parts of a request's duration, in nanoseconds.
 * @typedef {{memory_ns?: number, authorization_ns?: number, metadata_ns?: number, drives_ns?: number,
 *   client_ns?: number, other_ns?: number,
 *   slowest_drive?: {id: string, node?: string, path?: string, duration_ns: number},
 *   slowest_leader?: {address: string, node?: string, duration_ns: number}}} Phases
 */
/**
 * A finished request. Most of its strings are chosen by the client.
 * @typedef {{time: string, node: string, request_id: string, operation: string, bucket?: string,
 *   object?: string, user?: string, client?: string, user_agent?: string, status: number,
 *   error?: string, cause?: string, missing_action?: string, received_bytes?: number,
 *   sent_bytes?: number, duration_ns: number, phases?: Phases}} Request
 */
/** @typedef {{node: string, reason: string}} MissingNode */
/**
 * @typedef {{type: 'nodes', nodes?: string[], missing?: MissingNode[]} | {type: 'request'} & Request
 *   | {type: 'dropped', dropped: number} | {type: 'end', code: string, message: string}} TraceEvent
 */

/**
 * Calls receive for each event until signal is aborted. Throws when the trace ends for any reason.
 * @param {import('./sign.js').Session} session
 * @param {Record<string, string>} query
 * @param {AbortSignal} signal
 * @param {(event: TraceEvent) => void} receive
 */
export async function followTrace(session, query, signal, receive) {
  const { body } = await send(session, { path: '/-/admin/v1/trace', query, signal });
  const reader = /** @type {ReadableStream<Uint8Array<ArrayBuffer>>} */ (body).pipeThrough(new TextDecoderStream()).getReader();
  const interrupted = () => { throw new Error(t`The connection to the server was interrupted.`); };
  for (let partial = ''; ;) {
    const { value = interrupted() } = await readChunk(reader).catch(interrupted);
    const lines = (partial + value).split('\n');
    partial = lines.pop() ?? '';
    for (const line of lines.filter(Boolean)) {
      /** @type {TraceEvent} */
      const event = JSON.parse(line);
      if (event.type === 'end') {
        throw new ApiError(event.code === 'AccessDenied' ? 403 : 503, event.code, event.message);
      }
      receive(event);
    }
  }
}
