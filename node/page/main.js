// Asks the node for its overview each second, and shows it. Addresses are
// relative, so that the page also works under a proxy's prefix.
import { charts } from "./charts.js";
import { $, show } from "./dom.js";
import * as panels from "./panels.js";
import { timeline } from "./timeline.js";
import { relays } from "./relays.js";
import { verdictOf, verdictOfGone } from "./verdict.js";

const POLL_MS = 1000;
// A follower gets the leader's view of the members only after a first request.
const FIRST_POLL_MS = 300;
// Longer than the node's own limit, after which it reports that its loop hangs.
const PATIENCE_MS = 6000;
const GONE_MS = 3500;
const SAMPLES_MAX = 720;
const LARGEST_N = 10;
const TOKEN_KEY = "baton-token";

const state = {
  token: stored()?.getItem(TOKEN_KEY) ?? "",
  answer: null, // the last one: { names, status, verdict }
  answeredMs: 0,
  answeredWallMs: 0, // unlike the other clock, it runs while a laptop sleeps
  askedMs: null, // of the request that waits
  fault: null, // why the last request failed
  samples: [],
  rangeMs: 0, // 0: the shortest that has all samples
  pointer: null,
  paused: false,
  opened: null, // a namespace's row: { namespace, largest, atMs, error }
};

/** Returns null if the browser refuses storage. */
function stored() {
  try {
    return sessionStorage;
  } catch {
    return null;
  }
}

function get(path) {
  return fetch(path, {
    headers: state.token ? { authorization: `Bearer ${state.token}` } : {},
    signal: AbortSignal.timeout(PATIENCE_MS),
  });
}

const showTimeline = timeline(get);

/** Returns the JSON of a route under /v1/, which may be an error. */
async function read(route, names, more = "") {
  if (names.some((name) => name === "." || name === "..")) {
    const message = "A browser can't ask for the names . and ..: use the CLI.";
    return { error: true, message };
  }
  const path = names.map(encodeURIComponent).join("/");
  return get(`v1/${route}/${path}?consistency=stale${more}`)
    .then((response) => response.json())
    .catch(() => ({ error: true, message: "The node didn't answer." }));
}

// --- drawing -----------------------------------------------------------------

function drawCharts() {
  const { status } = state.answer;
  const buttons = [...$("ranges").children];
  const ranges = buttons.map((button) => Number(button.value));
  const rangeMs =
    state.rangeMs ||
    (ranges.find((ms) => ms >= status.self.uptime_ms) ?? ranges.at(-1));
  buttons.forEach((button, i) =>
    button.setAttribute("aria-pressed", ranges[i] === rangeMs),
  );
  const { moment, figures } = charts(status, state.samples, {
    rangeMs,
    pointer: state.pointer,
    pixels: $("charts").clientWidth,
  });
  show($("moment"), moment);
  show($("charts"), figures);
}

function drawVerdict() {
  const status = state.answer?.status;
  const now = performance.now();
  const waits = state.askedMs !== null && now - state.askedMs > GONE_MS;
  const fault = state.fault ?? (waits ? "silent" : null);
  if (document.body.dataset.state === "locked" || (!fault && !status)) {
    return;
  }
  const verdict = fault
    ? verdictOfGone(status?.node, fault, now - state.answeredMs)
    : verdictOf(state.answer);
  const others =
    status && (fault || !status.leader)
      ? status.overview.members.filter((m) => m.node !== status.node && m.http)
      : [];
  document.body.dataset.state = !status ? "blank" : fault ? "gone" : "live";
  document.title = [verdict.title, status?.overview.cluster_name, "Baton"]
    .filter(Boolean)
    .join(" · ");
  show($("pulse"), fault ? "no answer" : "live");
  show($("verdict"), panels.verdict(verdict, others));
}

const buttonOf = (namespace) =>
  [...$("namespaces").querySelectorAll("button")].find(
    (button) => button.value === namespace,
  );

/** Rows move when one opens or fills up, so the focus follows its name. */
function drawNamespaces() {
  const focused = $("namespaces").querySelector("button:focus")?.value;
  show($("namespaces"), panels.namespaces(state.answer, state.opened));
  buttonOf(focused)?.focus({ preventScroll: true });
}

function draw() {
  const { answer } = state;
  document.body.dataset.state = "live";
  $("sign-out").hidden = !state.token;
  show($("about"), panels.about(answer.status));
  show($("members"), panels.members(answer));
  $("relays").parentElement.hidden = !answer.verdict.relays?.length;
  show($("relays"), relays(answer));
  show($("batons"), panels.batons(answer));
  drawNamespaces();
  show($("claims"), panels.claims(answer));
  show($("elections"), panels.elections(answer.status));
  show($("totals"), panels.totals(answer.status));
  if (!state.paused) {
    show($("events"), panels.events(answer));
  }
  drawCharts();
}

// --- the token ---------------------------------------------------------------

/** Hides all data, and resolves when the user has entered a token. */
function askForToken(note) {
  const plain = location.protocol === "http:" && !isSecureContext;
  Object.assign(state, { token: "", answer: null, fault: null, samples: [] });
  state.opened = null;
  stored()?.removeItem(TOKEN_KEY);
  document.body.dataset.state = "locked";
  document.title = "Token needed · Baton";
  $("sign-out").hidden = true;
  showTimeline("");
  for (const id of ["about", "pulse", "found", "namespaces"]) {
    show($(id));
  }
  show(
    $("token-note"),
    note ||
      (plain &&
        "This connection isn't encrypted, so others on the network can read the token."),
  );
  $("token").focus();
  return new Promise((resolve) => {
    $("sign-in").onsubmit = (event) => {
      event.preventDefault();
      const token = $("token").value.trim();
      if (!/^[!-~]+$/.test(token)) {
        show(
          $("token-note"),
          "A token has only ASCII characters, and no blanks.",
        );
        return;
      }
      $("token").value = "";
      state.token = token;
      stored()?.setItem(TOKEN_KEY, token);
      document.body.dataset.state = "loading";
      resolve();
    };
  });
}

// --- asking ------------------------------------------------------------------

const startOf = ({ self, overview }) => overview.wall_ms - self.uptime_ms;

/** Asks only for the samples that are new, and a few more. */
function samplesWanted() {
  if (state.samples.length === 0 || state.fault) {
    return SAMPLES_MAX;
  }
  const missedMs = Date.now() - state.answeredWallMs;
  return (
    3 + Math.ceil(Math.abs(missedMs) / state.answer.status.overview.sample_ms)
  );
}

function take(answer, wanted) {
  const { samples } = answer.status.overview;
  const same =
    state.answer?.status.node === answer.status.node &&
    Math.abs(startOf(answer.status) - startOf(state.answer.status)) < 2000;
  if (wanted >= SAMPLES_MAX) {
    state.samples = samples;
  } else if (same) {
    const older = state.samples.filter((s) => s.number < samples[0]?.number);
    state.samples = [...older, ...samples].slice(-SAMPLES_MAX);
  } else {
    // The node restarted, or its clock was set: the next request gets all.
    state.samples = [];
  }
  state.answer = answer;
  state.answeredMs = performance.now();
  state.answeredWallMs = Date.now();
}

/** Returns the answer, or the fault for verdictOfGone(), or "locked". */
async function ask(wanted) {
  state.askedMs = performance.now();
  try {
    const response = await get(`overview?samples=${wanted}`);
    if (response.ok) {
      return await response.json();
    }
    if (response.status === 401) {
      return "locked";
    }
    // A proxy may answer 503, too. These words are from the program that has
    // this page built in (httpd.c), and http_test.c keeps them.
    const hangs = (await response.text()).includes("didn't answer in time");
    return hangs ? "hangs" : `HTTP ${response.status}`;
  } catch {
    return "silent";
  } finally {
    state.askedMs = null;
  }
}

async function poll() {
  for (;;) {
    const first = !state.answer || state.fault;
    const wanted = samplesWanted();
    const result = await ask(wanted);
    if (result === "locked") {
      await askForToken(state.token && "The node refused this token.");
      continue;
    }
    state.fault = typeof result === "string" ? result : null;
    if (!state.fault) {
      take(result, wanted);
      draw();
    }
    drawVerdict();
    await new Promise((done) =>
      setTimeout(done, first && !state.fault ? FIRST_POLL_MS : POLL_MS),
    );
  }
}

async function lookUp(group) {
  const parts = group.split("/");
  if (parts.length !== 2 || parts.includes("")) {
    return (
      group &&
      panels.found(
        group,
        {},
        {
          error: true,
          message: "Enter a namespace and a group, such as acme/alice.",
        },
      )
    );
  }
  return panels.found(
    group,
    ...(await Promise.all([
      read("leader", parts),
      read("sessions", parts, "&limit=50"),
      read("sessions", parts, "&limit=500&contenders=1"),
    ])),
  );
}

/** A later page may repeat a group that has changed meanwhile. */
function merge(groups, more) {
  const byName = new Map([...groups, ...more].map((g) => [g.group, g]));
  return [...byName.values()]
    .sort((a, b) => b.used - a.used)
    .slice(0, LARGEST_N);
}

/** Reads one page at a time, and stops when the row closes. It reads only
 * once, since the pages together visit every group. */
async function findLargest(opened) {
  const largest = { sessions: [], shared_bytes: [] };
  let page = { next: "0", place: 0 };
  do {
    const from = `&cursor=${page.next}&place=${page.place}`;
    page = await read("usage", [opened.namespace], from);
    if (state.opened !== opened) {
      return;
    }
    for (const key of page.error ? [] : Object.keys(largest)) {
      largest[key] = merge(largest[key], page.largest[key]);
    }
  } while (!page.error && page.next !== "0");
  Object.assign(
    opened,
    page.error ? { error: page.message } : { largest, atMs: Date.now() },
  );
  drawNamespaces();
}

// --- input -------------------------------------------------------------------

$("find").onsubmit = async (event) => {
  event.preventDefault();
  showTimeline($("scope").value.trim());
  show($("found"), await lookUp($("scope").value.trim()));
};
$("scope").oninput = () => {
  show($("found"));
  if (!$("scope").value) {
    showTimeline("");
  }
};
$("namespaces").onclick = ({ target }) => {
  const namespace = target.closest("tr")?.querySelector("button")?.value;
  // A drag that selects a figure also ends in a click.
  const selects = !target.closest("button") && !getSelection().isCollapsed;
  if (!namespace || selects) {
    return;
  }
  state.opened = namespace === state.opened?.namespace ? null : { namespace };
  drawNamespaces();
  buttonOf(namespace).scrollIntoView({ block: "nearest" });
  if (state.opened) {
    findLargest(state.opened);
  }
};
$("pause").onclick = () => {
  state.paused = !state.paused;
  $("pause").setAttribute("aria-pressed", state.paused);
};
$("sign-out").onclick = () => {
  stored()?.removeItem(TOKEN_KEY);
  location.reload();
};
$("ranges").onclick = ({ target }) => {
  state.rangeMs = Number(target.value ?? state.rangeMs);
  drawCharts();
};
$("charts").onpointermove = $("charts").onpointerdown = (event) => {
  const box = event.target.closest("figure")?.getBoundingClientRect();
  state.pointer = box ? (event.clientX - box.left) / box.width : null;
  drawCharts();
};
$("charts").onpointerleave = () => {
  state.pointer = null;
  if (state.answer) {
    drawCharts();
  }
};

// While a request waits, only this timer notices that the node is gone.
setInterval(drawVerdict, POLL_MS);
poll();
