// A group's past, with a lane for each tab. A thin bar shows when the tab had
// a session, and a thick one when it led. The node writes the sentences, with
// the code of `baton why`.
import { $, h, show, svg } from "./dom.js";
import { clock, name, plural, when } from "./words.js";

const LANES_MAX = 24;
const TICKS = 4;
const ROW_PX = 20;
// A label's room, and the least width of a bar.
const LETTER_PX = 7;
const BAR_MIN_PX = 3;
// These ends need no operator's attention.
const PLANNED =
  /^(closed|frozen|finished|resigned|forced|handoff|outranked|rotation|idle)$/;

const isFault = ({ end_reason }) => !!end_reason && !PLANNED.test(end_reason);

/** Lanes that have led come first, then those that were here last. */
function lanesOf({ sessions, terms }) {
  const lanes = new Map();
  for (const span of [...sessions, ...terms]) {
    if (!lanes.has(span.who)) {
      lanes.set(span.who, { who: span.who, spans: [], rows: [], lastMs: 0 });
    }
    const lane = lanes.get(span.who);
    lane.spans.push(span);
    lane.lastMs = Math.max(lane.lastMs, span.to_ms ?? Number.MAX_VALUE);
    if (rowOf(span) && !lane.rows.includes(rowOf(span))) {
      lane.rows.push(rowOf(span));
    }
  }
  return [...lanes.values()].sort(
    (a, b) => !a.rows.length - !b.rows.length || b.lastMs - a.lastMs,
  );
}

/** Returns the label of a thick bar. A device's baton colours the thin one. */
function rowOf({ level, baton }) {
  return level === "partition" ? "partitions" : level !== "device" && baton;
}

function bar(span, lane, axis) {
  const from = axis.percent(span.from_ms ?? 0);
  const to = axis.percent(span.to_ms ?? Infinity);
  const width = Math.max(to - from, (100 * BAR_MIN_PX) / axis.pixels);
  const label = rowOf(span);
  const y = ROW_PX * (label ? lane.rows.indexOf(label) : lane.rows.length);
  const title = [
    span.baton ? `Led ${span.baton}` : `Session ${span.session}`,
    span.via && `via ${span.via}`,
    span.from_ms && `from ${clock(span.from_ms)}`,
    span.to_ms && `until ${clock(span.to_ms)}`,
    span.end_reason && `(${span.end_reason})`,
  ];
  return svg(
    "g",
    { class: `of-${span.level ?? "session"}` },
    svg("title", {}, title.filter(Boolean).join(" ")),
    svg("rect", {
      x: `${from}%`,
      y: y + 2,
      width: `${width}%`,
      height: label ? ROW_PX - 2 : 6,
      rx: 3,
    }),
    !!label &&
      (width * axis.pixels) / 100 > LETTER_PX * (label.length + 1) &&
      svg("text", { x: `${from}%`, dx: 6, y: y + 15 }, label),
    !label && isFault(span) && svg("circle", { cx: `${to}%`, cy: y + 5, r: 5 }),
  );
}

/** Shades the time in which the cluster was down, or whose history is lost. */
function shade({ from_ms, to_ms, restored }, percent) {
  const [from, to] = [percent(from_ms), percent(to_ms)];
  const what = restored ? "Lost by a restore" : "An outage";
  return svg(
    "rect",
    { class: "outage", x: `${from}%`, width: `${to - from}%`, height: "100%" },
    svg("title", {}, `${what} from ${clock(from_ms)} until ${clock(to_ms)}`),
  );
}

/** The axis begins shortly before the first change, so that it has detail. */
function chart(story, pixels) {
  const firstMs = story.changes[0]?.wall_ms ?? story.from_ms;
  const lengthMs = Math.max(
    1000,
    Math.min(1.05 * (story.to_ms - firstMs), story.to_ms - story.from_ms),
  );
  const fromMs = story.to_ms - lengthMs;
  const percent = (ms) =>
    100 * Math.min(1, Math.max(0, (ms - fromMs) / lengthMs));
  const lanes = lanesOf(story);
  const drawn = lanes
    .slice(0, LANES_MAX)
    .sort((a, b) => a.who.localeCompare(b.who));
  return [
    h(
      "div.lanes",
      { role: "img", "aria-label": "The list below, as a timeline" },
      drawn.map((lane) => [
        name(lane.who),
        svg(
          "svg",
          { height: ROW_PX * lane.rows.length + 10 },
          lane.spans.map((span) => bar(span, lane, { percent, pixels })),
          story.outages.map((outage) => shade(outage, percent)),
        ),
      ]),
      h(
        "div.ticks",
        Array.from({ length: TICKS + 1 }, (_, i) =>
          when(fromMs + (i * lengthMs) / TICKS, story.to_ms),
        ),
      ),
    ),
    h(
      "p.keys.dim",
      h("span.of-session", "has a session"),
      h("span.of-device", "leads its device"),
      h("span.of-group", "leads the group"),
      h("span.of-role", "has a role"),
      h("span.of-fault", "unplanned end"),
      story.outages.length > 0 && h("span.of-outage", "cluster outage"),
      lanes.length > LANES_MAX &&
        `Not drawn: ${plural(lanes.length - LANES_MAX, "more tab")}`,
    ),
  ];
}

function draw(story, pixels) {
  if (story.error) {
    return h("p.dim", story.message);
  }
  const from = () => when(story.from_ms, story.to_ms);
  return [
    story.compacted &&
      h("p.dim", "This node has no history before ", from(), "."),
    story.truncated &&
      h(
        "p.dim",
        ["This is only a part, from ", from(), " on. "],
        [h("code", "baton why"), " reads more."],
      ),
    story.sessions.length + story.terms.length > 0 && chart(story, pixels),
    story.changes.length === 0
      ? h("p.dim", "Nothing has changed since ", from(), ".")
      : h(
          "ol.changes.scroll",
          { tabindex: 0 },
          story.changes.map((change) =>
            h(
              isFault(change) ? "li.bad" : "li",
              when(change.wall_ms, story.to_ms),
              h("span", change.text),
            ),
          ),
        ),
  ];
}

/** Returns a function that shows a group's timeline, or hides it for "". `get`
 * fetches a path with the page's token. */
export function timeline(get) {
  let group = "";
  let lastMs = "3600000";
  let requests = 0;

  async function load() {
    const request = ++requests;
    const valid =
      /^[^/]+\/[^/]+$/.test(group) && !/(^|\/)\.\.?($|\/)/.test(group);
    $("why").hidden = !valid;
    show($("why-group"), name(group));
    show($("why-story"), valid && h("p.dim", "Reading the history…"));
    if (!valid) {
      return;
    }
    for (const button of $("why-ranges").children) {
      button.setAttribute("aria-pressed", button.value === lastMs);
    }
    const path = group.split("/").map(encodeURIComponent).join("/");
    const story = await get(`v1/why/${path}?last_ms=${lastMs}`)
      .then((response) => response.json())
      .catch(() => ({ error: true, message: "The node didn't answer." }));
    if (request === requests) {
      // The lanes' names take up to a quarter of the width.
      show($("why-story"), draw(story, 0.75 * $("why-story").clientWidth));
      const list = $("why-story").querySelector("ol");
      list?.scrollTo(0, list.scrollHeight);
      $("why").scrollIntoView({ block: "nearest" });
    }
  }

  $("why-ranges").onclick = ({ target }) => {
    lastMs = target.value ?? lastMs;
    load();
  };
  return (wanted) => {
    group = wanted;
    load();
  };
}
