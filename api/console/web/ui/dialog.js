// Dialogs built on the native <dialog> element, which traps the focus and closes on Escape.

import { html, t, useId, useLayoutEffect, useRef, useState } from '../language.js';
import { Button, Failure, Field } from './components.js';
import { toast, Toasts } from './toast.js';

/** @typedef {import('../vendor/preact.js').Child} Child */

/**
 * A dialog with a form. submit may be asynchronous. The dialog shows its error, or calls close if
 * it succeeds. The signal passed to submit is aborted when the user closes the dialog, and
 * long-running work should then stop.
 * @param {{title: string, close: () => void, submit?: (closed: AbortSignal) => unknown,
 *   action?: string, kind?: string, disabled?: boolean, broad?: boolean, cancel?: string,
 *   children?: Child}} props
 */
export function Dialog({ title, close, submit, action, kind = 'primary', disabled = false, broad = false, cancel = t`Cancel`, children }) {
  /** @type {{current: HTMLDialogElement | null}} */
  const dialog = useRef(null);
  const id = useId();
  const [error, setError] = useState(/** @type {unknown} */ (null));
  const [busy, setBusy] = useState(false);
  const [closed] = useState(() => new AbortController());
  useLayoutEffect(() => {
    const before = /** @type {HTMLElement | null} */ (document.activeElement);
    dialog.current?.showModal();
    return () => {
      closed.abort(new Error(t`Canceled`));
      // Restore the previous focus, or focus the page heading if that element no longer exists.
      setTimeout(() => (before?.isConnected ? before : /** @type {HTMLElement | null} */ (document.querySelector('main h1')))?.focus());
    };
  }, []);
  /** @param {Event} event */
  const send = async (event) => {
    event.preventDefault();
    if (busy || disabled || !submit) {
      return;
    }
    setBusy(true);
    setError(null);
    try {
      await submit(closed.signal);
      if (!closed.signal.aborted) { // otherwise this could close a dialog that was opened later
        close();
      }
    } catch (problem) {
      if (closed.signal.aborted) {
        toast(problem instanceof Error ? problem.message : String(problem));
      }
      setError(problem);
      setBusy(false);
    }
  };
  return html`<dialog ref=${dialog} class=${broad ? 'broad' : ''} aria-labelledby=${id} onClose=${close}>
    <form onSubmit=${send}>
      <header><h2 id=${id}>${title}</h2><${Button} kind="plain" icon="close" label="Close" onClick=${close} /></header>
      ${children}
      <${Failure} error=${error} /><${Toasts} />
      <div class="actions end">
        <${Button} onClick=${close}>${submit ? cancel : t`Close`}</${Button}>
        ${submit && html`<${Button} type="submit" kind=${kind} disabled=${busy || disabled}>${action}</${Button}>`}
      </div>
    </form>
  </dialog>`;
}

/**
 * Asks the user to confirm a destructive action. If typed is set, the user must enter it first. Use
 * kind "primary" for actions that can be undone.
 * @param {{title: string, action: string, close: () => void,
 *   submit: (closed: AbortSignal) => unknown, typed?: string, kind?: string,
 *   children?: Child}} props
 */
export function Confirm({ title, action, close, submit, typed, kind = 'danger', children }) {
  const [text, setText] = useState('');
  return html`<${Dialog} title=${title} action=${action} kind=${kind} close=${close} submit=${submit} disabled=${typed !== undefined && text.trim() !== typed}>
    <div class="stack">${children}</div>
    ${typed !== undefined && html`<${Field} label=${t`Type ${typed} to confirm`} value=${text} autocomplete="off" onInput=${(/** @type {any} */ e) => setText(e.target.value)} />`}
  </${Dialog}>`;
}
