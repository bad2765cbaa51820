// The sign-in page, for access keys and identity providers.

import { html, t, useEffect, useRef, useState } from '../language.js';
import { startSignIn, finishSignIn, provider, takeAuthResponse } from '../api/oidc.js';
import { nameOf, session, signIn, status } from '../session.js';
import { useStore } from '../store.js';
import { useLoad } from '../ui/load.js';
import { Button, Failure, Field, Note } from '../ui/components.js';

/** The identity provider's response, if the user was just redirected back. */
let answer = takeAuthResponse();

/** @param {{again?: boolean}} props */
export function SignIn({ again = false }) {
  const { why } = useStore(status);
  const [error, setError] = useState(/** @type {unknown} */ (null));
  const [busy, setBusy] = useState(false);
  /** @param {SubmitEvent} event */
  const submit = (event) => {
    event.preventDefault();
    const form = new FormData(/** @type {HTMLFormElement} */ (event.target));
    const value = (/** @type {string} */ name) => String(form.get(name) ?? '').trim();
    attempt(() => signIn({ accessKey: value('access'), secretKey: value('secret'), token: value('token') }));
  };
  const { data: identity } = useLoad(provider, []);
  /** @param {() => Promise<unknown>} step */
  const attempt = async (step) => {
    setBusy(true);
    setError(null);
    await step().catch((problem) => { setError(problem); setBusy(false); });
  };
  useEffect(() => {
    if (identity?.issuer && answer) {
      const taken = answer;
      answer = null;
      attempt(async () => signIn(await finishSignIn(identity, taken)));
    }
  }, [identity]);
  return html`<main class="signin"><div>
    <div class="brand"><img src="icon.svg" alt="" /><h1 tabindex="-1">Holdfast</h1></div>
    ${why && html`<div class="gap"><${Note} icon="lock"><b>${why}</b>${again && html`<p>Sign in again as ${nameOf(session.get()?.arn ?? '')} to resume your uploads and keep unsaved changes. They are discarded if a different user signs in.</p>`}</${Note}></div>`}
    <div class="card">${isSecureContext ? html`<form class="form" onSubmit=${submit}>
      <${Field} label="Access key" name="access" required autocomplete="username" autofocus />
      <${Field} label="Secret key" name="secret" type="password" required autocomplete="current-password" />
      <details><summary>Temporary credentials</summary>
        <${Field} label="Session token" name="token" type="password" autocomplete="off" hint="For credentials from STS." />
      </details>
      <${Failure} error=${error} />
      <${Button} kind="primary" type="submit" disabled=${busy}>${busy ? t`Signing in…` : t`Sign in`}</${Button}>
      ${identity?.issuer && html`<div class="or">or</div>${again ? html`<${Button} href=${location.pathname} target="_blank">Sign in with ${new URL(identity.issuer).hostname} in a new tab</${Button}>` : html`<${Button} onClick=${() => attempt(() => startSignIn(identity))} disabled=${busy}>Sign in with ${new URL(identity.issuer).hostname}</${Button}>`}`}
    </form>` : html`<${Insecure} />`}</div>
    <footer>The secret key never leaves this browser and is discarded after you sign in.</footer>
  </div></main>`;
}

/**
 * Covers the page until the user signs in again. It is a modal dialog so that it appears above
 * other open dialogs.
 */
export function SignInAgain() {
  /** @type {{current: HTMLDialogElement | null}} */
  const dialog = useRef(null);
  const show = () => dialog.current?.isConnected && dialog.current.showModal();
  useEffect(() => { show(); }, []);
  return html`<dialog class="again" ref=${dialog} aria-label="Sign in" onClose=${show}><${SignIn} again=${true} /></dialog>`;
}

/** Shown over plain HTTP, where browsers disable WebCrypto. */
const Insecure = () => html`<${Note} kind="warn" icon="lock"><b>Open the console over HTTPS.</b>
  <p>This connection is not encrypted, so your browser cannot sign requests. HTTPS has the same port: <a href=${location.href.replace(/^http:/, 'https:')}>${location.origin.replace(/^http:/, 'https:')}</a></p></${Note}>`;
