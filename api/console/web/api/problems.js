// Arranges the problems in the cluster's status for display. Only their codes, subjects and causes
// matter here, never their messages.

/**
 * @typedef {{id?: string, cause?: string, code: string, severity: string, message: string, remedy?: string,
 *   subject: {node?: string, drive?: string}}} Problem
 */

/** The codes of symptoms that only repeat their cause. */
const repetitions = ['drive-unreachable', 'redundancy-reduced'];

/**
 * Returns the problems that need an action, and their consequences for the whole cluster. A node
 * with release 0.4.0 or earlier reports only texts.
 * @param {import('./admin.js').Status} status
 * @returns {{problems: Problem[], consequences: Problem[]}}
 */
export function groupProblems({ problems, trouble = [] }) {
  /** @type {Problem[]} */
  const all = problems ?? trouble.map((message) => ({ code: 'other', severity: 'warning', subject: {}, message }));
  const shown = all.filter((p) => p.severity !== 'notice' && !(p.cause && repetitions.includes(p.code)));
  const isConsequence = (/** @type {Problem} */ p) => Boolean(p.cause) && !p.subject.node;
  return { problems: shown.filter((p) => !isConsequence(p)), consequences: shown.filter(isConsequence) };
}
