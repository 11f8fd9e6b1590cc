// Judges a node's status: one verdict, and each problem with what to do.
import { count, nodes, plural, span } from "./words.js";

const LAG_MAX = 10_000;
const DISK_MS_MAX = 1000;
const CERTIFICATE_MS = 14 * 86_400_000;
const HOUR_MS = 3_600_000;
const CLAIM_MS = 600_000;

// What the alarms don't say themselves, by AlarmKind (peer.proto).
const ADVICE = {
  ALARM_TWO_LEADERS:
    "Stop all writers, and replace the node that was wiped, copied or restored.",
  ALARM_STALE_LEADER:
    "Check the network in both directions. The others refuse its messages.",
  ALARM_SETTINGS_DIFFER:
    "Restart the node that you correct. Meanwhile, `lease-reads` is off.",
  ALARM_STATE_UNDECIDED:
    "Start the missing voters before you replace any node.",
  ALARM_NOT_FOUNDED:
    "Start all nodes, compare their `peers`, and check that their disks are mounted.",
  ALARM_QUARANTINED: "Keep its data for a report.",
};

const problem = (level, what, action) => ({ level, what, action });

export const isDown = (member, overview) =>
  !member.connected || member.silent_ms > overview.election_ms;

export const isBehind = (member) => member.measured && member.lag > LAG_MAX;

/** How many voters work, as far as this node knows, and how many must. */
function quorum({ overview }) {
  const voters = overview.members.filter((m) => m.voter);
  const missing = voters.filter(
    (m) => isDown(m, overview) || m.role === "quarantined",
  );
  const up = voters.length - missing.length;
  const needed = Math.floor(voters.length / 2) + 1;
  return { all: voters.length, up, needed, missing };
}

/** An alarm's text is "what happened; what to do". */
function alarms({ alarms, alarm_kinds, node, overview }) {
  const { leader_alarms, leader_alarm_kinds } = overview;
  const kinds = new Map([
    ...alarms.map((text, i) => [text, alarm_kinds[i]]),
    ...leader_alarms.map((text, i) => [text, leader_alarm_kinds[i]]),
  ]);
  return [...kinds].map(([text, kind]) => {
    const [what, ...rest] = text.split("; ");
    const remedy = rest.join("; ").replace(/^./, (c) => c.toUpperCase());
    const actions = [
      remedy && `${remedy}.`,
      ADVICE[kind] ?? "See `runbook.md` in the manual.",
    ];
    const by = alarms.includes(text) ? node : overview.seen_by;
    return problem(
      kind === "ALARM_QUOTA" ? "warn" : "bad",
      `Alarm on node ${by}: ${what}`,
      actions.join(" ").trim(),
    );
  });
}

function withoutLeader(status) {
  const { all, up, needed, missing } = quorum(status);
  if (all === 0) {
    return problem(
      "bad",
      "This node isn't a member of a cluster yet",
      `Start all nodes in \`peers\`. With \`join = 1\`, add this one by \`baton member add ${status.node}\`.`,
    );
  }
  if (up >= needed) {
    return problem(
      "bad",
      `This node reaches ${up} of ${all} voters, which is enough to elect one`,
      "An election takes a few seconds. If it takes longer, look for `alarm`, `stalled` and `store_failed` in the nodes' logs, and check that the others still have this node as a member.",
    );
  }
  return problem(
    "bad",
    `This node reaches ${up} of ${all} voters, and a leader needs ${needed}`,
    `Check ${nodes(missing.map((m) => m.node))}: the process, the machine and the network. If the others have a leader, only this node is cut off. If a majority is lost for good, see \`recovery.md\` in the manual.`,
  );
}

function members({ overview, leader }) {
  const fromLeader = overview.seen_by === leader;
  return overview.members.flatMap((m) => {
    if (isDown(m, overview)) {
      return problem(
        "warn",
        fromLeader
          ? `Node ${m.node} hasn't answered the leader for ${span(m.silent_ms)}`
          : `This node has no connection to node ${m.node}`,
        `Check its process, its machine and the network. It catches up by itself when it returns. If its disk is lost, start it empty, and run \`baton member replace ${m.node}\`.`,
      );
    }
    return isBehind(m)
      ? problem(
          "warn",
          `Node ${m.node} is ${plural(m.lag, "entry", "entries")} behind`,
          "Wait while the lag falls, and restart no other node. If it rises, check that node's disk and CPU.",
        )
      : [];
  });
}

function limits(status) {
  return ["sessions", "leases", "namespaces", "shared_bytes"].flatMap((key) => {
    const most = status.limits[`${key}_max`];
    return most > 0 && Number(status[key]) > 0.8 * most
      ? problem(
          "warn",
          `${key}_max is nearly reached: ${count(status[key])} of ${count(most)}`,
          "At the limit, the cluster refuses what is new. See `baton limits`.",
        )
      : [];
  });
}

function machine({ self, overview }) {
  const leftMs = overview.certificate_ends_ms - overview.wall_ms;
  // A transfer of leadership leaves no such gap.
  const failovers = overview.elections.filter(
    (e) =>
      e.previous !== 0 &&
      e.gap_ms >= overview.election_ms &&
      overview.wall_ms - e.wall_ms < HOUR_MS,
  ).length;
  return [
    self.disk_ms > DISK_MS_MAX &&
      problem(
        "bad",
        `A write has waited ${span(self.disk_ms)} for this node's disk`,
        "Check the disk. This node acknowledges nothing until it answers.",
      ),
    overview.certificate_ends_ms > 0 &&
      leftMs < CERTIFICATE_MS &&
      problem(
        leftMs > 0 ? "warn" : "bad",
        `This node's certificate ${leftMs > 0 ? `ends in ${span(leftMs)}` : "has ended"}`,
        "Replace the file `tls-cert-key` by `mv`. The node reads it without a restart.",
      ),
    failovers > 3 &&
      problem(
        "warn",
        `The Raft leader was lost ${failovers} times in the last hour`,
        "Look for stalls of disks, CPU or network, or raise `election-ms` on all nodes.",
      ),
  ].filter(Boolean);
}

function claims({ overview }) {
  const last = overview.claims[0];
  return last && overview.wall_ms - last.wall_ms < CLAIM_MS
    ? [
        problem(
          "note",
          `A client falsely claimed to lead, ${span(Math.max(1000, overview.wall_ms - last.wall_ms))} ago`,
          "The cluster refused it; the evidence is below. Check that your storage refuses old epochs.",
        ),
      ]
    : [];
}

function margin(status) {
  const { all, up, needed } = quorum(status);
  const spare = up - needed;
  return `Node ${status.leader} leads in term ${status.self.term}. ${up} of ${plural(all, "voter")} ${up === 1 ? "is" : "are"} up; ${
    spare > 0
      ? `the cluster survives the loss of ${spare}.`
      : "one more failure stops the cluster."
  }`;
}

/** Returns { level: "good" | "warn" | "bad", title, detail, problems }. */
export function judge(status) {
  const { self, leader, overview } = status;
  const problems = [
    ...alarms(status),
    ...(leader ? members(status) : []),
    ...(leader || self.quarantined ? [] : [withoutLeader(status)]),
    ...machine(status),
    ...limits(status),
    ...claims(status),
  ];
  const has = (level) => problems.some((p) => p.level === level);
  const verdict = (level, title, detail) => ({
    level,
    title,
    detail,
    problems,
  });
  if (self.quarantined) {
    return verdict(
      "bad",
      "This node is quarantined",
      "Its data is wrong, so it serves no clients. Don't rely on the figures below.",
    );
  }
  if (!leader) {
    return verdict(
      "bad",
      `No leader for ${span(overview.leaderless_ms)}`,
      "Through this node, nothing is written or granted, and holders stop when their leases end. The figures below may be old.",
    );
  }
  if (has("bad")) {
    return verdict("bad", "Needs attention", margin(status));
  }
  return has("warn")
    ? verdict("warn", "Degraded", margin(status))
    : verdict("good", "Healthy", margin(status));
}

/** The verdict while the node gives no status. `why`: "silent", "hangs", or the
 * text of an unexpected answer. */
export function judgeGone(node, why, sinceMs) {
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
