// Draws the node's samples: a strip of Raft leaders, and a chart for each
// figure. All share one time axis, from 0 to WIDTH.
import { h, svg } from "./dom.js";
import { clock, figure, span } from "./words.js";

const WIDTH = 1000;
const HEIGHT = 100;

// A node's first sample may be a few milliseconds, with all that reconnect.
const SPAN_MS_MIN = 4000;

const per = (key, ms) => (s) =>
  (s[key] * ms) / Math.max(s.span_ms, SPAN_MS_MIN);

// `least` is the lowest top of the axis, so that noise stays small.
const CHARTS = [
  {
    title: "Sessions",
    unit: "",
    least: 4,
    of: (s) => s.sessions,
    now: (status) => status.sessions,
  },
  {
    title: "Batons granted",
    unit: "/ min",
    least: 20,
    of: per("grants", 60_000),
  },
  { title: "Requests here", unit: "/ s", least: 2, of: per("requests", 1000) },
  { title: "Log entries", unit: "/ s", least: 2, of: per("entries", 1000) },
  { title: "Lag", unit: "entries", least: 100, of: (s) => s.lag },
  { title: "Disk write", unit: "ms", least: 2, of: (s) => s.disk_us / 1000 },
];

/** Returns the next round number that isn't below `value`. */
function roundUp(value) {
  const power = 10 ** Math.floor(Math.log10(value));
  return power * [1, 1.5, 2, 3, 4, 6, 8, 10].find((m) => m * power >= value);
}

const xOf = (view, ms) =>
  Math.max(
    0,
    Math.round(((ms - view.fromMs) / view.rangeMs) * WIDTH * 10) / 10,
  );

/** The node's process didn't run for most of such a sample. */
const isStall = (view, s) => s.span_ms > 2 * view.sampleMs;

function band(view, fromMs, toMs, kind) {
  const x = xOf(view, fromMs);
  const width = Math.max(xOf(view, toMs) - x, 2);
  return svg("rect", { class: kind, x, width, y: 0, height: HEIGHT });
}

/** Joins neighbouring samples of the same kind: [{ kind, fromMs, toMs }]. */
function runs(view, kindOf) {
  const all = [];
  for (const s of view.samples) {
    const kind = kindOf(s);
    if (all.at(-1)?.kind !== kind) {
      all.push({ kind, fromMs: s.wall_ms - s.span_ms });
    }
    all.at(-1).toMs = s.wall_ms;
  }
  return all;
}

function stateOf(view, s) {
  if (isStall(view, s)) {
    return "stall";
  }
  // Each start begins without a leader.
  return s.leader === 0 || (s.leaderless_ms > 0 && s.number > 0)
    ? "none"
    : s.leader;
}

function plot(view, label, ...shapes) {
  const x = view.hovered && xOf(view, view.hovered.wall_ms);
  return svg(
    "svg",
    {
      viewBox: `0 0 ${WIDTH} ${HEIGHT}`,
      preserveAspectRatio: "none",
      role: "img",
      "aria-label": label,
    },
    shapes,
    view.hovered && svg("path", { class: "cursor", d: `M${x} 0V${HEIGHT}` }),
  );
}

function strip(view) {
  const all = runs(view, (s) => stateOf(view, s));
  const now = view.status.leader || "none";
  const last = all.at(-1);
  if (last?.kind === now) {
    last.toMs = view.toMs;
  } else {
    all.push({
      kind: now,
      fromMs: last?.toMs ?? view.toMs - view.status.self.uptime_ms,
      toMs: view.toMs,
    });
  }
  const words = { none: "no leader", stall: "paused" };
  const ids = view.status.overview.members.map((m) => m.node);
  const colour = (kind) =>
    kind in words ? kind : `n${Math.max(ids.indexOf(kind), 0) % 4}`;
  const label = ({ kind, fromMs, toMs }) =>
    xOf(view, toMs) - xOf(view, fromMs) > WIDTH * (60 / view.pixels) &&
    svg(
      "text",
      { x: `${(xOf(view, fromMs) + xOf(view, toMs)) / 20}%`, y: "50%" },
      words[kind] ?? `node ${kind}`,
    );
  const tick = (part) =>
    h(
      "span",
      part === 1
        ? "now"
        : clock(view.fromMs + part * view.rangeMs).slice(
            0,
            view.rangeMs > 300_000 ? 5 : 8,
          ),
    );
  return h(
    "figure.strip",
    h("figcaption", h("span", "Raft leader")),
    h(
      "div",
      plot(
        view,
        "Raft leaders over time",
        all.map((r) => band(view, r.fromMs, r.toMs, colour(r.kind))),
      ),
      svg("svg", {}, all.map(label)),
    ),
    h("p.axis", [0, 0.25, 0.5, 0.75, 1].map(tick)),
  );
}

function chart(view, { title, unit, least, of, now }) {
  const { samples, hovered, status } = view;
  const top = roundUp(Math.max(least, ...samples.map(of)));
  const points = samples.map((s) => [
    xOf(view, s.wall_ms),
    (HEIGHT - (of(s) / top) * HEIGHT).toFixed(1),
  ]);
  const line = `M${points.join("L")}`;
  const shown = hovered ?? samples.at(-1);
  const value = !hovered && now ? now(status) : shown && of(shown);
  const outages = runs(view, (s) => stateOf(view, s)).filter((r) =>
    ["none", "stall"].includes(r.kind),
  );
  return h(
    "figure",
    h(
      "figcaption",
      h("span", title),
      h("b", value === undefined ? "–" : figure(value), " ", h("small", unit)),
    ),
    h(
      "div",
      plot(
        view,
        `${title} over time`,
        svg("path", {
          class: "grid",
          d: `M0 0H${WIDTH}M0 ${HEIGHT / 2}H${WIDTH}`,
        }),
        outages.map((r) => band(view, r.fromMs, r.toMs, `${r.kind} faint`)),
        points.length > 0 && [
          svg("path", {
            class: "area",
            d: `${line}V${HEIGHT}H${points[0][0]}Z`,
          }),
          svg("path", { class: "line", d: line }),
        ],
      ),
      h("span.top", figure(top)),
    ),
  );
}

/** `pointer`: its place on the time axis from 0 to 1, or null. `pixels`: the
 * width of the strip. Returns the figures, and a text about the moment that they
 * show. */
export function charts(status, all, { rangeMs, pointer, pixels }) {
  const toMs = status.overview.wall_ms;
  const fromMs = toMs - rangeMs;
  const samples = all.filter((s) => s.wall_ms > fromMs);
  const atMs = fromMs + pointer * rangeMs;
  const hovered =
    pointer === null
      ? undefined
      : samples.find((s) => s.wall_ms >= atMs && s.wall_ms - s.span_ms <= atMs);
  const sampleMs = status.overview.sample_ms;
  const view = {
    status,
    samples,
    hovered,
    fromMs,
    toMs,
    rangeMs,
    sampleMs,
    pixels,
  };
  const uptimeMs = status.self.uptime_ms;
  let moment = uptimeMs < rangeMs ? `started ${span(uptimeMs)} ago` : "";
  if (hovered) {
    moment = `at ${clock(hovered.wall_ms)}`;
    if (hovered.leaderless_ms > 0) {
      moment += `, ${span(hovered.leaderless_ms)} without a leader`;
    }
  }
  return {
    moment,
    figures: [strip(view), CHARTS.map((one) => chart(view, one))],
  };
}
