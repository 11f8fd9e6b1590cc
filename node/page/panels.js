// The page's parts, each a function from the node's answers to elements.
import { h } from "./dom.js";
import { findingsOf } from "./verdict.js";
import {
  bytes,
  clock,
  count,
  link,
  name,
  plural,
  prose,
  span,
  when,
} from "./words.js";

const empty = (...text) => h("p.empty", text);
const hidden = () =>
  empty(
    prose(
      "Access control is on, so names need a token: set `http-token-file` on this node.",
    ),
  );

/** `heads`: a text for each column; one that begins with > is aligned right. */
export function table(heads, rows) {
  const cell = (tag, i, content) =>
    h(heads[i].startsWith(">") ? `${tag}.number` : tag, content);
  return h(
    "table",
    h(
      "thead",
      h(
        "tr",
        heads.map((head, i) => cell("th", i, head.replace(">", ""))),
      ),
    ),
    h(
      "tbody",
      rows.map((row) =>
        h(
          "tr",
          row.map((content, i) => cell("td", i, content)),
        ),
      ),
    ),
  );
}

const SIGNS = { good: "✓", plain: "…" };

/** `others`: members whose pages may still answer. */
export function verdict({ level, title, detail, problems }, others) {
  return h(
    `div.card.${level}`,
    h(
      "div.summary",
      h("span.sign", { "aria-hidden": true }, SIGNS[level] ?? "!"),
      h("div", h("h2", title), h("p", detail)),
    ),
    problems.map((p) =>
      h(`div.problem.${p.level}`, h("b", p.what), h("p", prose(p.action))),
    ),
    others.length > 0 &&
      h(
        "nav",
        others.map((m) => link(m, `Open node ${m.node}`)),
      ),
  );
}

// --- nodes -------------------------------------------------------------------

function standing(m, status, findings) {
  const fault = findings.find((f) => f.level === "bad");
  if (fault) {
    const word = fault.name.replaceAll("_", " ");
    return ["bad", m.role === "leader" ? `leader, ${word}` : word];
  }
  if (m.role === "leader") {
    return ["gold", m.role];
  }
  if (!m.role) {
    return ["plain", "connected"];
  }
  return [status.leader ? "good" : "warn", m.role];
}

function member(m, { status, verdict }) {
  const findings = findingsOf(m.node, verdict);
  const [level, word] = standing(m, status, findings);
  const own = m.node === status.node;
  const down = findings.some((f) => ["down", "cut_off"].includes(f.name));
  const fact = (key, known, value) =>
    h("div", h("dt", key), h("dd", known ? value : "–"));
  return h(
    `article.card.${level}`,
    h(
      "div.head",
      h("h3", own ? `Node ${m.node}` : link(m, `Node ${m.node}`)),
      own && h("span.dim", "this one"),
      h("span.pill", word),
    ),
    h("p.dim", m.endpoint, m.note && ` · ${m.note}`),
    h(
      "dl",
      fact("term", m.measured && !down, m.term),
      fact("applied", m.measured, count(m.applied)),
      fact("lag", m.measured, count(m.lag)),
      fact(
        "heard",
        m.measured && m.node !== status.overview.seen_by,
        span(m.silent_ms),
      ),
    ),
  );
}

export const members = (answer) =>
  answer.status.overview.members.map((m) => member(m, answer));

// --- namespaces --------------------------------------------------------------

function usage({ used, quota, limit }, key) {
  const [value, max] = [Number(used[key]), Number(limit[key])];
  const text = key === "shared_bytes" ? bytes : count;
  if (max === 0) {
    return text(value);
  }
  const level = value >= max ? "bad" : value > 0.8 * max ? "warn" : "good";
  return [
    text(value),
    h("span.dim", ` of ${Number(quota[key]) == max ? "" : "~"}${text(max)}`),
    h(`progress.${level}`, { value, max }),
  ];
}

function ranking(groups, text, head, none) {
  return groups.length === 0
    ? empty(none)
    : table(
        ["Group", `>${head}`],
        groups.map((g) => [name(g.group), text(g.used)]),
      );
}

function largestGroups({ largest, atMs, error }) {
  if (!largest) {
    return empty(error ?? "Looking for the largest groups…");
  }
  return [
    ranking(largest.sessions, count, "Sessions", "No group has sessions."),
    ranking(
      largest.shared_bytes,
      bytes,
      "Shared data",
      "No group has shared data.",
    ),
    h("p.dim", `The largest groups as of ${clock(atMs)}.`),
  ];
}

/** `opened`: null, or the open row's namespace and the result of its read. */
export function namespaces({ status, names }, opened) {
  if (!names) {
    return hidden();
  }
  const { fullest } = status.overview;
  if (fullest.length === 0) {
    return empty("No namespace is in use.");
  }
  const at = fullest.findIndex((n) => n.namespace === opened?.namespace);
  const heads = [
    "Namespace",
    ">Sessions",
    ">Shared data",
    ">Watches here",
    ">Writes a second",
  ];
  const list = table(
    heads,
    fullest.map((n, i) => [
      h(
        "button",
        { value: n.namespace, "aria-expanded": i === at },
        name(n.namespace),
      ),
      ...["sessions", "shared_bytes", "watches"].map((key) => usage(n, key)),
      status.leader === status.node
        ? usage(n, "writes_per_second")
        : "on the leader",
    ]),
  );
  list.tBodies[0].rows[at]?.after(
    h(
      "tr",
      h(
        "td.opened",
        { colspan: heads.length },
        h("div.largest", largestGroups(opened)),
      ),
    ),
  );
  return [
    list,
    empty(
      prose("Open a row for its largest groups. `baton namespaces` lists all."),
    ),
  ];
}

// --- batons ------------------------------------------------------------------

export function batons({ status, names }) {
  const more = status.batons_more;
  if (!names) {
    return hidden();
  }
  if (status.batons.length + more === 0) {
    return empty("No session holds a baton.");
  }
  return [
    table(
      ["Scope", "Holder", ">Epoch", ">Held for"],
      status.batons.map((b) => [
        name(b.role ? `${b.role_of} (role ${b.role})` : b.scope),
        name(b.holder),
        b.epoch,
        span(b.since_ms),
      ]),
    ),
    more > 0 &&
      empty(`${count(more)} more. Look up a group to see its leader.`),
  ];
}

const slotOf = (c) => (c.is_role ? c.pool : `${c.pool}/${c.slot}`);

/** The holders among a group's contenders. */
function roles({ sessions = [], next = "0" }) {
  const rows = sessions
    .filter((s) => s.contender && s.role === "leader")
    .map(({ contender: c, device_epoch }) => [
      [name(slotOf(c)), c.per_device && h("span.dim", " · of its device")],
      name(c.device, c.tab),
      device_epoch,
    ]);
  return [
    rows.length > 0 &&
      h("div.scroll", table(["Role or slot", "Holder", ">Epoch"], rows)),
    next !== "0" &&
      empty(prose("`baton sessions --contenders` lists further roles.")),
  ];
}

/** For example "leads its device, leads sync, backup for ring". */
function rolesOfTab(s, contenders) {
  const named = contenders
    .filter(({ contender: c }) => c.device === s.device && c.tab === s.tab)
    .map(({ role, contender }) => [
      role === "leader" ? "leads " : `${role} for `,
      name(contender.pool),
    ]);
  const builtIn = s.group_leader
    ? "leads the group"
    : s.role === "leader"
      ? "leads its device"
      : s.role;
  return [
    (builtIn !== "observer" || named.length === 0) && builtIn,
    ...named,
    s.state === "detached" && "detached",
  ]
    .filter(Boolean)
    .flatMap((part, i) => (i === 0 ? part : [", ", part].flat()));
}

/** Shows the answers of /v1/leader and /v1/sessions about one group. */
export function found(group, leader, list, contenders) {
  if (list.error) {
    return h("div.found", h("p", list.message));
  }
  const named = (contenders.sessions ?? []).filter((s) => s.contender?.is_role);
  const rows = list.sessions.map((s) => [
    name(s.device, s.tab),
    rolesOfTab(s, named),
    s.session,
    s.score,
  ]);
  return h(
    "div.found",
    h(
      "p",
      leader.error
        ? [
            h("b", name(group)),
            named.length
              ? " elects its leaders by named roles."
              : rows.length
                ? " has no leader."
                : " has no sessions.",
          ]
        : [
            h("b", name(leader.device, leader.tab)),
            " has led ",
            h("b", name(leader.scope)),
            ` for ${span(leader.since_ms)}, under epoch ${leader.epoch}.`,
          ],
    ),
    rows.length > 0 &&
      h("div.scroll", table(["Session", "Role", ">Id", ">Score"], rows)),
    roles(contenders),
    h("p.dim", `As of ${clock(Date.now())}.`),
    list.next !== "0" && empty(prose("`baton sessions` lists the others.")),
  );
}

// --- events ------------------------------------------------------------------

const CAUSES = {
  CAUSE_EXPIRED: "its lease expired",
  CAUSE_GRACE: "it stayed away",
  CAUSE_LAPSED: "no answer in time",
  CAUSE_DECLINED: "declined",
  CAUSE_GONE: "the successor is gone",
  CAUSE_REPLACED: "replaced",
  CAUSE_STALE_CLAIM: "an old epoch",
  CAUSE_FORGED_CLAIM: "an epoch that it never held",
  CAUSE_DOUBLE_CLAIM: "two claims at once",
  GRANT_SUCCESSION: "the holder left",
  GRANT_RESIGNED: "the holder resigned",
  GRANT_HANDOFF: "a hand-off",
  GRANT_BETTER: "a better score",
  GRANT_ROTATION: "rotation",
  GRANT_DEMOTION: "the holder was demoted",
  GRANT_DEVICE: "another tab leads the device",
  GRANT_IDLE: "the holder was idle",
};

const scopeOf = (e) => name(e.namespace, e.group, !e.group_scope && e.device);
const groupOf = (e) => name(e.namespace, e.group);
const whoOf = (e) => (e.tab ? name(e.device, e.tab) : `session ${e.session}`);
/** The word of `baton why`, unless the rest of the line says the same. */
const endOf = ({ end_reason = "END_NONE" }) =>
  !/^END_(NONE|CLOSED|LEASE_EXPIRED|REPLACED)$/.test(end_reason) &&
  end_reason.replace("END_", "").replaceAll("_", " ").toLowerCase();
const inGroup = (e) => [whoOf(e), " in ", groupOf(e)];
const roleOf = (e) => [name(slotOf(e.contender)), " of ", scopeOf(e)];

// For each kind: its colour, a word, and the subject.
const KINDS = {
  GRANTED: [
    "gold",
    "leads",
    (e) => [scopeOf(e), " → ", e.group_scope ? whoOf(e) : name(e.tab)],
  ],
  VACATED: ["warn", "vacant", scopeOf],
  ROLE_CHANGED: [
    "gold",
    "role",
    (e) => [...roleOf(e), e.session === "0" ? " is vacant" : [" → ", whoOf(e)]],
  ],
  SESSION_OPENED: ["good", "opened", inGroup],
  SESSION_ATTACHED: ["good", "returned", inGroup],
  SESSION_DETACHED: ["warn", "detached", inGroup],
  SESSION_CLOSED: ["plain", "closed", inGroup],
  HANDOFF_FAILED: ["warn", "not passed", scopeOf],
  DEMOTED: ["warn", "demoted", inGroup],
  CLAIM_REJECTED: [
    "bad",
    "false claim",
    (e) => (e.contender ? [whoOf(e), " for ", ...roleOf(e)] : inGroup(e)),
  ],
  POLICY_SET: ["plain", "policy", (e) => name(e.namespace)],
  ACCESS_CHANGED: ["plain", "access", (e) => name(e.text)],
  LIMITS_SET: [
    "plain",
    "limits",
    (e) => [e.namespace && [name(e.namespace), ": "], name(e.text)],
  ],
  CLUSTER_CHANGED: ["plain", "cluster", (e) => name(e.text)],
};

function event(e, nowMs) {
  const [level, word, subject] = KINDS[e.kind];
  const notes = [
    (e.kind === "GRANTED" ||
      (e.kind === "ROLE_CHANGED" && e.session !== "0")) &&
      `epoch ${e.epoch}`,
    CAUSES[e.cause] ?? CAUSES[e.reason],
    /^SESSION_/.test(e.kind) && endOf(e),
    e.actor && ["by ", name(e.actor)],
  ].filter(Boolean);
  return h(
    `li.${level}`,
    when(e.wall_ms, nowMs),
    h("span.pill", word),
    h(
      "span",
      subject(e),
      h(
        "span.dim",
        notes.map((note) => [" · ", note]),
      ),
    ),
  );
}

/** A slot's own events have only hashes. Its contenders come and go with their
 * tabs, and a ROLE_CHANGED tells its grant by name. */
const isSlotDetail = (e, all) =>
  e.group.startsWith("#slot-") &&
  (e.kind.startsWith("SESSION_") ||
    (["GRANTED", "VACATED"].includes(e.kind) &&
      all.some((other) => other.contender && other.revision === e.revision)));

export function events({ status: { overview }, names }) {
  const known = overview.events.filter(
    (e) => e.kind in KINDS && !isSlotDetail(e, overview.events),
  );
  if (!names) {
    return hidden();
  }
  return known.length === 0
    ? empty("No session or baton has changed lately.")
    : h(
        "ol.feed",
        known.map((e) => event(e, overview.wall_ms)),
      );
}

export function elections({ overview }) {
  if (overview.elections.length === 0) {
    return empty("This node has seen no leader since its start.");
  }
  return table(
    ["Time", ">Term", "Leader", ">Gap"],
    overview.elections.map((e) => [
      when(e.wall_ms, overview.wall_ms),
      e.term,
      [
        `node ${e.leader}`,
        h(
          "span.dim",
          e.previous === 0
            ? " · first since this node's start"
            : e.previous === e.leader
              ? " · again"
              : ` · after node ${e.previous}`,
        ),
      ],
      e.previous === 0 ? "–" : span(e.gap_ms),
    ]),
  );
}

function claim(e, nowMs) {
  const side = (word, c) =>
    c.session === "0"
      ? [word, "none", "–", "–"]
      : [
          word,
          c.session,
          c.epoch,
          c.relay ? name(c.relay) : `lease ${c.lease}`,
        ];
  return h(
    "div.claim",
    h(
      "p",
      when(e.wall_ms, nowMs),
      " ",
      h("b", whoOf(e)),
      " claimed ",
      h("b", e.contender ? roleOf(e) : scopeOf(e)),
      `: ${CAUSES[e.cause] ?? "refused"}.`,
    ),
    table(
      ["", ">Session", ">Epoch", "Through"],
      e.claims.map((c, i) =>
        side(
          i === 0
            ? h("span.pill.bad", "refused")
            : h("span.pill.gold", "holder"),
          c,
        ),
      ),
    ),
  );
}

export function claims({ status: { overview }, names }) {
  if (!names) {
    return hidden();
  }
  return overview.claims.length === 0
    ? empty(
        prose(
          "None since this node's start. `baton events` has the older history.",
        ),
      )
    : overview.claims.map((e) => claim(e, overview.wall_ms));
}

// --- the frame ---------------------------------------------------------------

export const about = ({ node, self, overview }) => [
  h("b", name(overview.cluster_name)),
  h("span", `node ${node}`),
  h("span.wide", self.version),
  h("span.wide", `up ${span(self.uptime_ms)}`),
];

export const totals = (status) =>
  [
    plural(status.namespaces, "namespace"),
    plural(status.groups, "group"),
    plural(status.leases, "lease"),
    plural(status.overview.detached, "detached session"),
    `${plural(status.connections, "connection")} and ${plural(status.watches, "watch", "watches")} here`,
    `times in ${Intl.DateTimeFormat().resolvedOptions().timeZone}`,
  ].join(" · ");
