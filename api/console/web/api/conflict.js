// Conflict detection for settings. A setting is written as a whole, so saving from a stale page
// would undo other users' changes.

import { t } from '../language.js';

/** Serializes a value, including any XML elements in it. @param {unknown} value */
const asText = (value) => JSON.stringify(value, (_, part) => (part instanceof Element ? new XMLSerializer().serializeToString(part) : part)) ?? '';

/** @param {unknown} a @param {unknown} b */
export const equal = (a, b) => asText(a) === asText(b);

/**
 * Writes a setting if it still matches what the page shows. Otherwise reloads it and throws, so
 * that the user can decide what to do.
 * @template T
 * @param {{seen: T | undefined, read: () => Promise<T>, reload: () => Promise<void>, what: string, again: string}} setting
 *   what names the setting, and again explains the effect of saving again
 * @param {(now: T) => Promise<unknown>} write
 */
export async function writeIfUnchanged({ seen, read, reload, what, again }, write) {
  const now = await read();
  if (!equal(seen, now)) {
    await reload();
    throw new Error(t`Nothing was saved, because ${what} changed since you opened this page. ${again}`);
  }
  await write(now);
  await reload();
}
