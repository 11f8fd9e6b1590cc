// Puts the node's verdict into the page's words. The rules are in health/.
import { nodes, span } from "./words.js";

const VERDICTS = { healthy: "good", degraded: "warn" };
const LEVELS = { critical: "bad", warning: "warn", note: "note" };

const problem = (level, what, action) => ({ level, what, action });

function ofFinding(f) {
  const where = f.relay ? `relay ${f.relay}` : f.nodes[0] && nodes(f.nodes);
  const what = `${f.name}${where ? ` on ${where}` : ""}: ${f.text}`;
  return problem(LEVELS[f.level], what, f.action);
}

/** Returns a node's findings, the root cause first. */
export const findingsOf = (node, { findings }) =>
  findings
    .filter((f) => f.nodes.includes(String(node)))
    .map((f) => ({ name: f.name, level: LEVELS[f.level] }));

/** What this node can't know, and `baton status` can. */
function gaps({ verdict, status }) {
  const unknown = status.overview.members
    .map((m) => String(m.node))
    .filter((id) => !verdict.examined.includes(id))
    .filter((id) => findingsOf(id, verdict).length === 0);
  return [
    verdict.complete &&
      unknown.length > 0 &&
      problem(
        "note",
        `This node knows no disk or certificate of ${nodes(unknown)}`,
        "That is normal until an upgrade is finished. `baton status` asks all nodes.",
      ),
    verdict.findings_more > 0 &&
      problem(
        "note",
        `${verdict.findings_more} more findings`,
        "Begin with the first one above.",
      ),
  ].filter(Boolean);
}

/** Returns { level, title, detail, problems }. */
export function verdictOf(answer) {
  const { health, title, text, findings, complete } = answer.verdict;
  const waits = health === "healthy" && !complete;
  return {
    level: waits ? "plain" : (VERDICTS[health] ?? "bad"),
    title: waits
      ? "Asking the other nodes"
      : title[0] + title.slice(1).toLowerCase(),
    detail: text,
    problems: [...findings.map(ofFinding), ...gaps(answer)],
  };
}

/** The verdict while the node gives no status. `why`: "silent", "hangs", or the
 * text of an unexpected answer. */
export function verdictOfGone(node, why, sinceMs) {
  const actions = {
    silent: "Check its process, its machine, and your own connection.",
    hangs:
      "Its process runs, but doesn't serve. Check its CPU and memory, and restart it.",
  };
  return {
    level: "bad",
    title: `${node ? `Node ${node}` : "This node"} doesn't answer`,
    detail: node
      ? `Its last answer came ${span(sinceMs)} ago, and everything below is from then. This page keeps trying.`
      : "This page keeps trying.",
    problems: [
      problem(
        "bad",
        "The rest of the cluster may be fine",
        `${actions[why] ?? `The answer was ${why}.`} \`baton status\` asks all nodes.`,
      ),
    ],
  };
}
