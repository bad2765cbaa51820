// A policy editor that validates the document as the user types.

import { html, t, useEffect, useState } from '../language.js';
import { checkPolicy } from '../api/policy.js';
import { Icon } from './icons.js';
import { Field } from './components.js';

/** The delay between the last keystroke and validation, in milliseconds. */
const debounceDelay = 250;

/**
 * After each change, check is called with the validation error, or "" if there is none.
 * @param {{session: import('../api/sign.js').Session, value: string,
 *   change: (text: string) => void, check: (fault: string) => void, bucket?: string,
 *   label?: string, readonly?: boolean}} props
 */
export function PolicyEditor({ session, value, change, check, bucket, label = t`Policy document`, readonly = false }) {
  const [fault, setFault] = useState(/** @type {string | null} */ (null));
  useEffect(() => {
    const abort = new AbortController();
    const timer = setTimeout(async () => {
      const found = value.trim() && !readonly ? await checkPolicy(session, value, bucket, abort.signal).catch(() => '') : '';
      if (!abort.signal.aborted) {
        setFault(found);
        check(found);
      }
    }, debounceDelay);
    return () => { clearTimeout(timer); abort.abort(); };
  }, [value, bucket]);
  return html`<div class="editor"><${Field} as="textarea" label=${label} rows="16" value=${value} readonly=${readonly} wrong=${fault || undefined}
      onInput=${(/** @type {any} */ e) => change(e.target.value)} />
    ${fault === '' && !readonly && value.trim() && html`<div class="small ok" role="status"><${Icon} name="check" /> No errors found</div>`}</div>`;
}
