// One tab of the demo, as a page of your app could be. While it leads,
// it writes to the fenced counter.
//
//   ?device=&tab=&user=&server=&relays=
//   optional: options= (JSON for connect()), token= (more parameters for
//   tokens), link= (the name of a link that can be cut), every= (ms between writes), warm=
//   (ms to prepare while another tab leads), role= (its name; default "user")
//
// Without relays it doesn't connect, and leads when it's told to.
import { connect } from "/baton/client.js";
import { share } from "./share.js";
import { freeze, wakeUp } from "./standstill.js";

const SEEN_MAX = 1000;
const query = new URLSearchParams(location.search);
const device = query.get("device");
const tab = query.get("tab");
const user = query.get("user") ?? "alice";
const server = query.get("server");
const relays = query.get("relays").split(",");
const link = query.get("link") ?? device;
const every = Number(query.get("every") ?? 250);
const warm = Number(query.get("warm"));
const options = JSON.parse(query.get("options") ?? "{}");

const state = { device, tab, status: "connecting", user: 0, own: 0 };
const count = { accepted: 0, fenced: 0, tokens: 0 };
/** The events of this tab, with times. */
const seen = [];
const note = (what, more) => {
  seen.push({ at: Date.now(), what, ...more });
  seen.splice(0, seen.length - SEEN_MAX);
};
/**
 * The last epoch under which this tab led. A careless page would keep using it.
 */
let lastEpoch = 0;
let baton;

function show() {
  const role = state.user
    ? `leads ${user}, epoch ${state.user}`
    : state.own
      ? `leads this device, epoch ${state.own}`
      : state.status;
  document.querySelector("#role").textContent = role;
  // The demo's page gets this at once, so its clock can time all tabs.
  frameElement?.dispatchEvent(new Event("report"));
}

async function write(epoch, leading) {
  const answer = await fetch(`${server}/write`, {
    method: "POST",
    body: JSON.stringify({
      user,
      writer: `${device}/${tab}`,
      epoch,
      leading,
      sentAt: Date.now(),
    }),
  });
  count[answer.ok ? "accepted" : "fenced"]++;
  show();
  return answer.ok;
}

const pause = (ms) => new Promise((done) => setTimeout(done, ms));

async function leadUser(term) {
  state.user = lastEpoch = term.epoch;
  note("leads", { epoch: term.epoch, state: term.state });
  term.state = { epoch: term.epoch }; // for the next leader
  term.signal.addEventListener("abort", () => {
    note("over", { epoch: term.epoch });
    state.user = 0;
    show();
  });
  show();
  // The successor waits until this function returns, and a hidden page's timers
  // are slow.
  const over = new Promise((done) =>
    term.signal.addEventListener("abort", done),
  );
  while (!term.signal.aborted) {
    await write(term.epoch, true).catch(() => {});
    await Promise.race([pause(every), over]);
  }
}

async function getReady(term) {
  await pause(warm);
  note("ready");
  await term.ready();
  await leadUser(term);
}

async function leadDevice(term) {
  state.own = term.epoch;
  show();
  await new Promise((done) => term.signal.addEventListener("abort", done));
  state.own = 0;
  show();
}

/** Actions for the demo's page. */
const acts = {
  freeze() {
    freeze();
    state.status = "frozen";
    show();
  },
  resume() {
    state.status = "ready";
    wakeUp();
    // A careless page continues where it stopped; the counter refuses that.
    if (lastEpoch > 0) {
      void write(lastEpoch, false);
    }
    show();
  },
};

async function token() {
  count.tokens++;
  const more = query.get("token") ?? "";
  return (await fetch(`${server}/token?user=${user}&${more}`)).text();
}

async function join() {
  baton = await connect(
    relays.map((relay) => `${relay}/${link}`),
    { device, token, capabilities: { kind: null }, ...options },
  ).catch((error) => {
    note("refused", { code: error.code, why: error.message });
    state.status = "refused";
    show();
    throw error;
  });
  globalThis.demo.baton = baton;
  baton.on("leader", (leader) => note("leader", leader));
  baton.on("gap", () => note("gap"));
  baton.on("status", (status) => note("status", status));
  state.status = "ready";
  baton.lead(query.get("role") ?? "user", warm ? getReady : leadUser, {
    warm: warm > 0,
  });
  baton.lead("device", leadDevice);
  if (frameElement) {
    Object.assign(acts, share(baton, state, show));
  }
  show();
}

// For the demo's page, and for use in the browser's console.
globalThis.demo = { state, count, acts, seen, write, leadUser };
show();
if (query.get("relays")) {
  await join();
}
