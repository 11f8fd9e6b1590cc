// Named roles of users, rooms and devices with a relay, also beside a page of 0.4.0.
import { eventually } from "../lab.mjs";
import { SESSION, startReleases, TODAY } from "../releases.mjs";
import { join } from "../rooms.mjs";

const KEY = Array(32).fill(7);
const LEADS = "globalThis.term?.signal.aborted === false";

/** In a page: leads as `term`, and answers with the term's state. */
const lead = (name, options = {}, where = "baton") =>
  `void (globalThis.off = ${where}.lead("${name}", (term) => {
    globalThis.term = term;
    term.respond?.(() => term.state);
  }, ${JSON.stringify(options)}))`;

const next = (where, name, options) => {
  let term;
  where.lead(name, (given) => void (term = given), options);
  return () => eventually(`a term of ${name}`, () => term?.right() && term);
};

const isBackup = (where, name) =>
  eventually(
    `a backup of ${name}`,
    () => where.debug.snapshot().roles[name] == "backup",
  );

const statusOf = (call) =>
  call.then(
    () => "OK",
    ({ status }) => status,
  );

async function besideRelease({ page, node, same }) {
  const old = await page({ encrypt: KEY }, "0.4.0");
  await old.evaluate(lead("mail", { slots: 1 }));
  await old.until(LEADS);
  const fresh = await node("new", { encrypt: Uint8Array.from(KEY) });
  const granted = next(fresh, "mail", { priority: -10 });
  await isBackup(fresh, "mail");
  await old.evaluate('term.state = "old"; off()');
  const term = await granted();
  same("the state from 0.4.0", term.state, "old");
  term.state = "new";
  await old.evaluate(lead("mail", { slots: 1 }));
  const last = statusOf(fresh.send("all", 1, term));
  await fresh.resign("mail");
  same("a last message", await last, "OK");
  await old.until(LEADS);
  same("the state for 0.4.0", await old.evaluate("term.state"), "new");
  await old.close();
}

async function phoneRings({ node, same }) {
  const [first, desk, phone] = await Promise.all([
    node("first"),
    node("desk", {
      capabilities: { kind: "desktop", charging: true, visible: true },
    }),
    node("phone", {
      capabilities: { kind: "phone", charging: false, visible: false },
    }),
  ]);
  await next(first, "ring")();
  const sync = await next(desk, "sync")();
  next(desk, "ring");
  await isBackup(desk, "ring");
  const rings = next(phone, "ring", { priority: 50, feature: "bell" });
  await phone.update({ features: ["bell"] });
  await isBackup(phone, "ring");
  await first.close();
  const asked = desk.request({ role: "ring" }, 1, { term: sync });
  (await rings()).respond((_, { scope, epoch }) => [scope, epoch]);
  same("the asking term", await asked, ["sync", sync.epoch]);

  const steps = [];
  phone.lead(
    "sync",
    async (term) => {
      steps.push(sync.signal.aborted);
      await term.ready();
      steps.push(term.state);
    },
    { warm: true },
  );
  await isBackup(phone, "sync");
  const fenced = (term) =>
    Promise.all(
      [
        desk.send("all", 1, term),
        desk.state("mail").set("at", 1, { term }),
      ].map(statusOf),
    );
  same("in the term", await fenced(sync), ["OK", "OK"]);
  sync.state = 7;
  await desk.resign("sync", { to: "phone" });
  await eventually("the warm hand-off", () => steps.length == 2);
  same("its steps", steps, [false, 7]);
  const unaware = { ...sync, signal: new AbortController().signal };
  same("after the term", await fenced(unaware), ["STALE_EPOCH", "STALE_EPOCH"]);
}

/** A device's only page ends, while it holds a role of its user and of a room. */
async function passesOn({ page, node, same, user }, how, end, state) {
  const transports = [how == "reload" ? "tab" : "worker"];
  const holder = await page({ device: how, encrypt: KEY, transports });
  const heir = await node(`after-${how}`, { encrypt: Uint8Array.from(KEY) });
  await holder.evaluate(join(user));
  const grants = [];
  for (const [name, where] of Object.entries({
    baton: heir,
    room: await heir.join(user),
  })) {
    await holder.evaluate(`term = undefined; ${lead(how, {}, name)}`);
    await holder.until(LEADS);
    await holder.evaluate("term.state = 1");
    same(`the answer of ${name}`, await where.request({ role: how }, 0), 1);
    const events = [];
    where.on("leader", (event) => events.push(event));
    await eventually("the event", () =>
      events.some(({ scope }) => scope == how),
    );
    grants.push(next(where, how, { priority: -50 }));
    await isBackup(where, how);
  }
  await end(holder);
  for (const granted of grants) {
    same(`the state after a ${how}`, (await granted()).state, state);
  }
}

async function scopesAnswer({ node, same }) {
  const [holder, asker] = [await node("both"), await node("asker")];
  for (const scope of ["device", "user"]) {
    (await next(holder, scope)()).respond(() => scope);
  }
  await eventually("the leader", () => asker.debug.snapshot().leaders[1].epoch);
  same("the user's", await asker.request("leader", 0), "user");
  same("the device's", await asker.request({ device: "both" }, 0), "device");
}

async function deviceAnnounces({ page, node, same }) {
  const [one, two] = [
    await page({ device: "pc" }),
    await page({ device: "pc" }),
  ];
  const other = await node("tv");
  const ask = () => other.request({ device: "pc", role: "database" }, 0);
  await one.evaluate(lead("database", { per: "device" }));
  await one.until(LEADS);
  await one.evaluate("term.state = 1");
  same(
    "from a tab",
    await two.evaluate('baton.request({ role: "database" }, 0)'),
    1,
  );
  same("from a device", await ask(), 1);
  await eventually("its presence", () =>
    other.debug.snapshot().devices.some(({ roles }) => roles == "database"),
  );
  await two.evaluate(lead("database", { per: "device" }));
  await one.evaluate("off()");
  await two.until(LEADS);
  await two.evaluate("term.state++");
  same("the next holder", await ask(), 2);

  await two.evaluate("baton.signOut()");
  const later = await page({ device: "pc" });
  await later.evaluate(lead("database", { per: "device" }));
  await later.until(LEADS);
  same(
    "after a sign-out",
    await later.evaluate("typeof term.state"),
    "undefined",
  );
}

export default {
  title: "named roles elect, answer, fence and pass their state on",
  needs: "freeze",
  /** @param {import("../stage.mjs").Stage} stage */
  run: async (stage) => {
    const { load, start, tokenOf, same } = await startReleases(stage);
    const { user, lab } = stage;
    const clients = [];
    const app = {
      same,
      user,
      async page(options, version = TODAY) {
        const page = await load(version);
        await page.evaluate(start(user, options));
        await page.until(SESSION);
        return page;
      },
      async node(device, options) {
        const route = () => lab.relayUrl("r2");
        const client = await lab.client({
          device,
          route,
          token: tokenOf(user),
          ...options,
        });
        clients.push(client);
        return client;
      },
    };
    for (const part of [
      besideRelease,
      () => passesOn(app, "close", (page) => page.close(), 1),
      () =>
        passesOn(
          app,
          "reload",
          (page) => page.evaluate("location.reload()"),
          1,
        ),
      () => passesOn(app, "crash", (page) => page.kill(), undefined),
      () => passesOn(app, "freeze", (page) => page.freeze(), 1),
      scopesAnswer,
      deviceAnnounces,
      phoneRings,
    ]) {
      await part(app).finally(() =>
        Promise.all(clients.splice(0).map((client) => client.close())),
      );
    }
    return {};
  },
};
