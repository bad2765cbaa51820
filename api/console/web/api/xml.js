// Reading and writing the XML of S3, IAM and STS.

import { t } from '../language.js';

// Trusted Types requires a named policy for parser input. The parsed XML is used only as data and
// is never inserted into the page.
const policy = globalThis.trustedTypes?.createPolicy('holdfast-xml', { createHTML: (/** @type {string} */ text) => text });

/** Parses a document and returns its root element. @param {string} text @returns {Element} */
export function parse(text) {
  const document = new DOMParser().parseFromString(policy ? policy.createHTML(text) : text, 'application/xml');
  const root = document.documentElement;
  if (!root || root.localName === 'parsererror' || root.querySelector('parsererror')) {
    throw new Error(t`The server's response is not valid XML.`);
  }
  return root;
}

/**
 * Returns the child elements with the given name.
 * @param {Element | null | undefined} parent
 * @param {string} name
 */
export function children(parent, name) {
  return parent ? Array.from(parent.children).filter((e) => e.localName === name) : [];
}

/**
 * Returns the first element at a path such as "Owner/ID".
 * @param {Element | null | undefined} parent
 * @param {string} path
 * @returns {Element | undefined}
 */
export function child(parent, path) {
  let at = parent ?? undefined;
  for (const name of path.split('/')) {
    at = children(at, name)[0];
  }
  return at;
}

/**
 * Returns the text at a path, "" if there is none.
 * @param {Element | null | undefined} parent
 * @param {string} path
 */
export const text = (parent, path) => child(parent, path)?.textContent ?? '';

/** @param {unknown} value */
const escape = (value) => String(value).replace(/[&<>"\r]/g, (c) => `&#${c.charCodeAt(0)};`);

/**
 * Builds an element. content is text, an element built by this function, or a list of elements.
 * Entries that are false or "" are omitted.
 * @typedef {{xml: string}} Made
 * @param {string} name
 * @param {string | number | boolean | Made | (Made | false | '' | undefined)[]} content
 * @param {string} [attributes]
 * @returns {Made}
 */
export function element(name, content, attributes = '') {
  const parts = Array.isArray(content) ? content : [content];
  const inner = parts.map((p) => (p && typeof p === 'object' ? p.xml : p === false || p === undefined ? '' : escape(p))).join('');
  return { xml: `<${name}${attributes && ' ' + attributes}>${inner}</${name}>` };
}

/**
 * Builds an XML document in the S3 namespace.
 * @param {string} name
 * @param {(Made | false | '' | undefined)[]} content
 */
export const s3Document = (name, content) => element(name, content, 'xmlns="http://s3.amazonaws.com/doc/2006-03-01/"').xml;
