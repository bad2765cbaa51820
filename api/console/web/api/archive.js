// Streams objects into a ZIP archive.

import { t } from '../language.js';
import { foldName, safePath, splitExtension } from './filenames.js';
import { findKey, readBody } from './object.js';
import { withRetry } from './retry.js';
import { ApiError, readChunk } from './request.js';
import { zip } from './zip.js';

/** @typedef {import('./sign.js').Session} Session */
/** @typedef {import('./s3.js').Entry} Entry */
/** @typedef {import('./retry.js').RetryContext} RetryContext */
/** An object and its name in the archive. @typedef {{name: string, entry: Entry}} Member */

/** Objects up to this size are prefetched concurrently to hide request latency. */
const small = 1 << 20;
const ahead = 8;
/** An object is considered unreadable after this many consecutive attempts without progress. */
const maxFailedReads = 5;

/**
 * Assigns each object a name in the archive, omitting the common prefix. Names that would collide
 * on some file system get a numeric suffix. An empty object whose key ends with a slash becomes a
 * folder.
 * @param {Entry[]} entries
 * @param {number} shared the length of the common prefix
 * @returns {Member[]}
 */
export function members(entries, shared) {
  const all = entries.map((entry) => ({ entry, name: safePath(entry.key.slice(shared)), folder: entry.key.endsWith('/') && entry.size === 0 }));
  const taken = new Set(); // includes all folders, because a file cannot share a folder's name
  for (const { name, folder } of all) {
    const parts = foldName(name).split('/');
    for (let i = folder ? parts.length : parts.length - 1; i > 0 && !taken.has(parts.slice(0, i).join('/')); i--) {
      taken.add(parts.slice(0, i).join('/'));
    }
  }
  const folders = new Set();
  /** The next suffix to try for each name. @type {Map<string, number>} */
  const suffixes = new Map();
  return all.flatMap(({ entry, name, folder }) => {
    const folded = foldName(name);
    if (folder) {
      return folders.has(folded) ? [] : (folders.add(folded), [{ entry, name: name + '/' }]);
    }
    const [stem, extension] = splitExtension(name);
    let free = name;
    let n = suffixes.get(folded) ?? 2;
    while (taken.has(foldName(free))) {
      free = `${stem} (${n++})${extension}`;
    }
    suffixes.set(folded, n);
    taken.add(foldName(free));
    return [{ entry, name: free }];
  });
}

/**
 * Reads the objects and generates the archive. Fails if an object cannot be read or changes while
 * it is being read.
 * @param {Session} session
 * @param {string} bucket
 * @param {Member[]} list
 * @param {RetryContext} retry
 */
export const archive = (session, bucket, list, retry) => zip(files(session, bucket, list, retry));

/** @param {Session} session @param {string} bucket @param {Member[]} list @param {RetryContext} retry */
async function* files(session, bucket, list, retry) {
  const read = reader(session, bucket, retry);
  /** @type {Promise<Uint8Array<ArrayBuffer>>[]} */
  const early = [];
  for (let i = 0; i < list.length; i++) {
    for (let n = i; n < Math.min(i + ahead, list.length); n++) {
      if (!early[n] && list[n].entry.size <= small) {
        early[n] = readAll(read(list[n].entry), list[n].entry.size);
        early[n].catch(() => {}); // the error is reported when the entry is awaited
      }
    }
    const { name, entry } = list[i];
    const file = { name, modified: entry.modified };
    const data = await early[i];
    delete early[i];
    yield data ? { file, data, size: data.length } : { file, size: entry.size, stream: read(entry) };
  }
}

/** @param {AsyncIterable<Uint8Array>} stream @param {number} size */
async function readAll(stream, size) {
  const all = new Uint8Array(size);
  let at = 0;
  for await (const chunk of stream) {
    all.set(chunk, at);
    at += chunk.length;
  }
  return all;
}

/**
 * Returns a function that reads an object exactly as it was listed, resuming after connection
 * failures. It tries the most recently used SSE-C key first.
 * @param {Session} session
 * @param {string} bucket
 * @param {RetryContext} retry
 */
function reader(session, bucket, retry) {
  const { signal } = retry;
  /** @type {import('./customerkey.js').CustomerKey | undefined} */
  let customerKey;
  /** @param {Entry} entry @param {number} from */
  const open = async ({ key, version, etag }, from) => {
    const name = { bucket, key, version };
    const how = { from, etag, raw: true, signal };
    try {
      return await readBody(session, name, { ...how, customerKey });
    } catch (error) {
      if (!(error instanceof ApiError && (error.status === 400 || error.status === 403))) {
        throw error;
      }
    }
    ({ customerKey } = await findKey(session, name));
    return readBody(session, name, { ...how, customerKey });
  };
  return async function* (/** @type {Entry} */ entry) {
    for (let done = 0, broken = 0; done < entry.size;) {
      const before = done;
      const { body } = await withRetry(retry, () => open(entry, done)).catch((error) => { throw signal.aborted ? error : new Error(`${entry.key}: ${explain(error)}`); });
      const chunks = /** @type {ReadableStream<Uint8Array<ArrayBuffer>>} */ (body).getReader();
      try {
        for (let next = await readChunk(chunks); !next.done; next = await readChunk(chunks)) {
          done += next.value.length;
          yield next.value;
        }
      } catch (error) {
        signal.throwIfAborted(); // otherwise the connection failed, and the next request resumes
      } finally {
        chunks.cancel().catch(() => {}); // the user may have canceled the download
      }
      broken = done > before ? 0 : broken + 1;
      if (broken === maxFailedReads) {
        throw new Error(`${entry.key}: The server cannot read this object.`);
      }
    }
  };
}

/** @param {unknown} error */
function explain(error) {
  if (error instanceof ApiError && (error.status === 404 || error.status === 412)) {
    return t`The object was changed or deleted while the archive was being created. Select it again to download its current version.`;
  }
  return error instanceof Error ? error.message : String(error);
}
