// Groups the problems in the cluster's status by their cause. The server lists an unreachable node,
// each of its drives and each consequence separately.

/** @typedef {import('./admin.js').Status} Status */
/**
 * Either an unreachable node, or a message of the server. drive is set if the message is about an
 * unavailable drive.
 * @typedef {{node: import('./admin.js').Node} | {node?: undefined, text: string, drive?: import('./admin.js').Drive}} Problem
 */

/** Matches the messages that follow from missing drives, and that end when the drives are back. */
const consequence = new RegExp('^(' + [
  String.raw`\d+ of \d+ metadata groups have (lost their quorum|fewer than)`, String.raw`metadata group \d+: no leader`,
  'requests for some objects are blocked', 'too many drives are missing', 'writes fail, because', String.raw`\d+ shards cannot move`,
].join('|') + ')');

/** Matches the message that only repeats that drives are missing. */
const repetition = /^\d+ of \d+ metadata groups have replicas on unreachable/;

/**
 * Returns one problem per cause, and the consequences of the missing nodes and drives. A message
 * that is not recognized is a separate problem.
 * @param {Status} status
 * @returns {{problems: Problem[], consequences: string[]}}
 */
export function groupProblems({ nodes, drives, trouble = [] }) {
  /** @type {Problem[]} */
  const problems = [];
  const unreachable = new Set();
  for (const text of trouble) {
    const [, id] = text.match(/^drive ([0-9a-f]+) .*is (?:unreachable|offline)/s) ?? [];
    const drive = id ? drives.find((d) => d.id.startsWith(id)) : undefined;
    const node = nodes.find((n) => !n.alive && (n.id === drive?.node || text.startsWith(`node ${n.name || n.id.slice(0, 8)} is unreachable:`)));
    if (!node) {
      problems.push({ text, drive });
    } else if (!unreachable.has(node)) {
      unreachable.add(node);
      problems.push({ node });
    }
  }
  if (!problems.some((p) => p.node || p.drive)) {
    return { problems, consequences: [] };
  }
  return {
    problems: problems.filter((p) => p.node || !consequence.test(p.text) && !repetition.test(p.text)),
    consequences: trouble.filter((text) => consequence.test(text)),
  };
}
