// Pages, a Socket.IO server and a real cluster. The cases run at once, because
// they mostly wait. examples/chat has the test with two instances and a browser.
//
// On a busy machine, a right can lapse at any time, and go on with the next
// ping. So no case assumes that a page still leads after an await.
import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { after, describe, it } from "node:test";

import { attach } from "@baton/socket.io";
import { connect } from "@baton/socket.io/client";
import { Server } from "socket.io";

import { Cluster } from "../../../examples/kit/cluster.mjs";
import { startLink } from "../../../tests/browser/link.mjs";
import { lacksHistory, releasedFile } from "../../../web/released/archive.mjs";
import { cable, eventually, listen, open, serve, socketTo } from "./kit.mjs";

const lab = new Cluster();
await lab.start();
console.warn = () => {}; // the library's advice during outages

// Only the cases move batons, however slow the pages are.
await lab.policy("acme", {
  demote_after_ms: 0,
  min_tenure_ms: 600_000,
  offer_ms: 60_000,
  yield_ms: 15_000, // a page's timer for it keeps this process alive
});
const startRelay = (settings) => lab.relay({ "ttl-ms": 60_000, ...settings });

const secret = readFileSync(`${lab.env.DEV_DATA}/secret`, "utf8");
const usual = {
  relay: (await startRelay()).url,
  namespace: "acme",
  secret,
};
const relays = {
  killed: [await startRelay(), await startRelay()],
  drained: [await startRelay(), await startRelay()],
  paused: await startRelay(),
  strict: await startRelay({
    "leeway-s": 0,
    forwarded: 1,
    "connects-per-second": 1,
  }),
};

/** The server's handler of "save" answers "saved". */
async function fencing(t, options, settings) {
  const app = await serve(t, { ...usual, ...options }, settings);
  app.io.on("connection", (socket) => {
    socket.use(app.baton.fence(socket, "save"));
    socket.on("save", (epoch, ack) => ack("saved"));
    socket.on("other", (ack) => ack("passed"));
  });
  return app;
}

async function save({ socket }, epoch) {
  const answer = await socket.emitWithAck("save", epoch);
  return answer.error ?? answer;
}

/** Returns a function that tells whether the page's present right has run out. */
async function rightOf(app, page) {
  const until = await eventually("the server knows of a right", () => {
    const asked = performance.now();
    const term = app.baton.leads(page.far());
    return term && asked + term.right;
  });
  return () => performance.now() >= until;
}

/** The fence may refuse the leader only after a lapse of its right. */
const passes = (app, page, epoch) =>
  eventually("the leader's event passes", async () => {
    const lapsed = await rightOf(app, page);
    const answer = await save(page, epoch);
    assert.ok(answer == "saved" || lapsed(), answer);
    return answer == "saved";
  });

/** Opens a successor, which notes what the server knew when it began. */
async function successor(t, app, user, former, settings) {
  const far = former.far();
  const overlaps = [];
  const began = ({ scope }) =>
    overlaps.push(
      former.terms[scope].right(),
      app.baton.leads(far, scope),
      scope == "user" && far.rooms.has(`baton:leader:["${user}",null]`),
    );
  const { device } = former.client;
  const page = await open(t, app, user, { device, began, ...settings });
  page.takesOver = async () => {
    const begun = performance.now();
    const term = await page.leads();
    t.diagnostic(`replaced in ${Math.round(performance.now() - begun)} ms`);
    assert.deepEqual(overlaps.filter(Boolean), []);
    assert.ok(term.epoch > former.terms.user.epoch);
    return term;
  };
  await eventually(
    "the successor is the backup",
    () => page.client.debug.snapshot().roles.device == "backup",
  );
  return page;
}

const relayOf = (page, among) =>
  among.find(({ name }) => name == page.client.debug.snapshot().status.relay);

/** Runs one half of a README's example with these variables. Returns its `baton`. */
function runExample(code, variables) {
  const body = `${code.replace(/^import .*/gm, "")}; return baton`;
  const AsyncFunction = (async () => {}).constructor;
  return AsyncFunction(
    ...Object.keys(variables),
    body,
  )(...Object.values(variables));
}

describe("with a cluster", { concurrency: true }, () => {
  it("an adapter that fails to change rooms is reported", async (t) => {
    const app = await serve(t, usual);
    const broken = new Error("the adapter is down");
    app.io.on("connection", (socket) => {
      socket.join = () => Promise.reject(broken);
    });
    await open(t, app, "broken-adapter");
    await eventually("onError gets it", () => app.errors.includes(broken));
  });

  for (const version of ["0.4.0", "0.5.0"]) {
    const skip = lacksHistory();
    it(`the README example of ${version} works twice`, { skip }, async (t) => {
      const [, ofServer, ofPage] = /```js\n(.*?)\/\/ the page(.*?)```/s.exec(
        releasedFile(version, "sdk/socket.io/README.md"),
      );
      const user = `readme-${version}`;
      for (const run of [1, 2]) {
        const server = createServer();
        const io = new Server(server).use((socket, next) => {
          socket.data.user = user;
          next();
        });
        t.after(() => void io.close());
        const baton = await runExample(ofServer, { attach, io, ...usual });
        const socket = socketTo(t, { port: await listen(server) }, user);
        const done = new Set();
        socket.on("ring", () => done.add("ring"));
        const sync = () => done.add("sync");
        const page = await runExample(ofPage, { connect, socket, sync });
        t.after(() => page.close());
        await eventually(`run ${run} syncs and rings`, () => {
          baton.toLeader(user).emit("ring");
          return done.size == 2;
        });
        await page.close();
      }
    });
  }

  for (const rtt_ms of [1200, 2400, 3600, 5000]) {
    it(`a page finishes its work at a round trip of ${rtt_ms} ms`, async (t) => {
      const app = await serve(t, usual);
      const link = await startLink(app.port, { rtt_ms, handshakes: 0 });
      t.after(link.stop);
      const page = await open(t, { ...app, port: link.port }, `slow ${rtt_ms}`);
      let finished = false;
      page.client.lead("sync", ({ signal }) => {
        setTimeout(() => (finished ||= !signal.aborted), 5000);
      });
      await eventually("the work finishes", () => finished, 150_000);
      await page.leads();
    });
  }

  for (const transport of ["websocket", "polling"]) {
    const transports = [transport];

    it(`${transport}: tabs and devices lead, and the server knows`, async (t) => {
      const [app, user] = [await fencing(t), `elect ${transport} é`];
      const first = await open(t, app, user, { device: "laptop", transports });
      const term = await first.leads();
      const second = await successor(t, app, user, first, { transports });
      const phone = await open(t, app, user, { device: "phone", transports });
      const known = await eventually(
        "both lead",
        () =>
          app.baton.leads(phone.far(), "device") &&
          app.baton.leads(first.far()),
      );
      assert.equal(known.device, "laptop");
      assert.equal(app.baton.leads(second.far(), "device"), undefined);
      assert.equal(app.baton.leads(phone.far()), undefined);

      app.baton.toLeader(user).emit("ring", "user");
      app.baton.toLeader(user, "phone").emit("ring", "phone");
      app.baton.toLeader("another").emit("ring", "another");
      const pages = [first, second, phone];
      for (const { socket } of pages) {
        assert.equal(await socket.emitWithAck("other"), "passed");
      }
      assert.deepEqual(
        pages.map(({ heard }) => heard),
        [["user"], [], ["phone"]],
      );
      await passes(app, first, term.epoch);
      assert.equal(await save(first, term.epoch - 1), "STALE_EPOCH");
      assert.equal(await save(second, term.epoch), "STALE_EPOCH");
      assert.equal(await save(second, undefined), "STALE_EPOCH");

      const state = "x".repeat(60_000);
      (await first.leads()).state = state;
      await first.client.resign("device");
      const next = await second.takesOver();
      assert.ok(next.state === state, "the state has passed on");
      assert.equal(await save(first, term.epoch), "STALE_EPOCH");
      await passes(app, second, next.epoch);
    });

    it(`${transport}: a silently lost page is replaced`, async (t) => {
      const [app, user] = [await fencing(t), `lost ${transport}`];
      const way = await cable(t, app);
      const lost = await open(t, way, user, { transports });
      const { epoch } = await lost.leads();
      const next = await successor(t, app, user, lost, { transports });
      way.hold(true);
      const late = save(lost, epoch);
      await next.takesOver();
      assert.ok(lost.far().connected, "Socket.IO hasn't noticed it");
      way.hold(false);
      assert.equal(await late, "STALE_EPOCH");
      await next.client.close();
      await lost.leads();
    });
  }

  it("a leader's last event passes during a hand-off", async (t) => {
    const app = await fencing(t);
    let users = 0;
    await eventually("a hand-off within the right", async () => {
      const user = `hands over ${++users}`;
      const laptop = await open(t, app, user);
      const { epoch } = await laptop.leads();
      let [last, overlap, why] = [];
      laptop.client.lead("user", async ({ signal }) => {
        await once(signal, "abort");
        why = signal.reason.why;
        last = await save(laptop, epoch);
      });
      const began = ({ scope }) =>
        scope == "user" && (overlap ??= app.baton.leads(laptop.far()));
      const phone = await open(t, app, user, { device: "phone", began });
      await phone.leads("device");
      await laptop.leads();
      const lapsed = await rightOf(app, laptop);
      await laptop.client.resign("user", { to: "phone" });
      await phone.leads();
      assert.ok(last == "saved" || lapsed(), last);
      assert.equal(overlap, undefined);
      assert.equal(await save(laptop, epoch), "STALE_EPOCH");
      return last == "saved" && why == "handoff";
    });
  });

  it("a leader outlives reconnects, with recovery and retries", async (t) => {
    const app = await fencing(t, {}, { connectionStateRecovery: {} });
    const page = await open(t, app, "returns", {
      retries: 3,
      ackTimeout: 5000,
    });
    let kept = 0;
    await eventually("three reconnects within the right", async () => {
      const { epoch } = await page.leads();
      const lapsed = await rightOf(app, page);
      const far = page.far();
      // Socket.IO recovers a socket from the last event that its adapter has sent.
      far.emit("ring");
      await once(page.socket, "ring");
      page.socket.io.engine.close();
      await eventually("a new socket", () => page.far() && page.far() != far);
      assert.equal(app.baton.leads(far), undefined);
      assert.ok(page.socket.recovered);
      const same = (await page.leads()).epoch == epoch;
      assert.ok(same || lapsed(), "it keeps its epoch");
      return same && ++kept == 3;
    });
    await page.client.close();
    await eventually("no room is left", () => page.far().rooms.size == 1);
  });

  it("frames avoid the adapter, also with recovery", async (t) => {
    const app = await fencing(t, {}, { connectionStateRecovery: {} });
    const { mock } = t.mock.method(app.io.of("/").adapter, "broadcast");
    await (await open(t, app, "straight")).leads();
    assert.equal(mock.callCount(), 0);
  });

  it("a leader stays in its rooms when the app leaves all", async (t) => {
    const app = await fencing(t);
    const page = await open(t, app, "tidy");
    for (const leave of [
      (socket) => socket.rooms.forEach((room) => socket.leave(room)),
      (socket) => socket.leaveAll(),
    ]) {
      await eventually("it leads throughout", () => {
        const far = page.far();
        far?.join("lobby");
        if (!far?.rooms.has('baton:leader:["tidy",null]')) {
          return false;
        }
        leave(far);
        app.baton.toLeader("tidy").emit("ring", `${leave}`);
        assert.ok(!far.rooms.has("lobby"));
        return app.baton.leads(far);
      });
      await eventually("it hears", () => page.heard.includes(`${leave}`));
    }
  });

  it("a secret may have quotes, as in a relay's file", async (t) => {
    const app = await fencing(t, { secret: `"${secret.trim()}"\n` });
    await (await open(t, app, "quoted")).leads();
  });

  it("a client ends when its socket returns as another user", async (t) => {
    const page = await open(t, await fencing(t), "before");
    await page.leads();
    page.socket.auth.user = "after";
    page.socket.disconnect().connect();
    await eventually("it's closed", () => page.states.includes("closed"));
    assert.equal(page.client.debug.snapshot().status.code, 4201);
  });

  for (const [how, signal] of [
    ["killed", "SIGKILL"],
    ["drained", "SIGTERM"],
  ]) {
    it(`a page leaves a relay that is ${how}`, async (t) => {
      const app = await fencing(t, {
        relay: relays[how].map(({ url }) => url),
      });
      const page = await open(t, app, how);
      const { epoch } = await page.leads();
      const relay = relayOf(page, relays[how]);
      relay.kill(signal);
      await eventually(
        "another relay",
        () => (relayOf(page, relays[how]) ?? relay) != relay,
      );
      assert.equal((await page.leads()).epoch, epoch);
    });
  }

  it("the server's belief ends while its relay is silent", async (t) => {
    const app = await fencing(t, { relay: relays.paused.url });
    const way = await cable(t, app);
    const page = await open(t, way, "paused");
    await page.leads();
    way.hold(true);
    relays.paused.kill("SIGSTOP");
    await eventually("it leaves the rooms", () => page.far().rooms.size == 1);
    assert.equal(app.baton.leads(page.far()), undefined);
  });

  it("a leader outlives its tokens", async (t) => {
    let made = 0;
    const token = (sub) => {
      made++;
      const exp = Math.ceil(Date.now() / 1000) + 7;
      const text = [{ alg: "HS256" }, { ns: "acme", sub, exp }]
        .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
        .join(".");
      const mac = createHmac("sha256", secret.trim()).update(text);
      return `${text}.${mac.digest("base64url")}`;
    };
    const relay = relays.strict.url;
    const app = await fencing(t, { relay, token, secret: undefined });
    const page = await open(t, app, "renews");
    const { epoch } = await page.leads();
    // A renewal has a fifth of the token's time. A late one starts a new count.
    page.client.on("status", ({ state }) => state == "offline" && (made = 0));
    await eventually("a connection's third token", () => made >= 3, 90_000);
    assert.equal((await page.leads()).epoch, epoch);
  });

  it("the server learns that its secret is wrong", async (t) => {
    const app = await fencing(t, { secret: secret.toUpperCase() + "x" });
    // If an attempt is slow or lost, connect() resolves, and the refusal
    // follows in the status. The server then has other errors, too.
    const reason = await open(t, app, "refused").then(
      ({ client }) =>
        eventually("the refusal", () => {
          const { state, reason } = client.status;
          return state == "closed" && reason;
        }),
      (error) => error.message,
    );
    assert.match(reason, /secret/);
    const errors = app.errors.map(({ message }) => message);
    assert.match(errors.join("\n"), /^relay ws:.*secret/m);
  });

  it("the server knows, addresses and fences a role's holder", async (t) => {
    const app = await serve(t, usual);
    const ring = { role: "ring" };
    app.io.on("connection", (socket) => {
      socket.use(app.baton.fence(socket, "save", ring));
      socket.use(app.baton.fence(socket, "without a role"));
      socket.on("save", (epoch, ack) => ack("saved"));
    });
    const laptop = await open(t, app, "roles", { device: "laptop" });
    const ofUser = await laptop.leads();
    const phone = await open(t, app, "roles", { device: "phone" });
    const reaches = (address, page, word) =>
      eventually(`${word} arrives`, () => {
        app.baton.toLeader("roles", address).emit("ring", word);
        return page.heard.includes(word);
      });
    let term, overlap, local;
    const stop = phone.client.lead("ring", (given) => void (term = given));
    await reaches(ring, phone, "first");
    await eventually(
      "its event passes",
      async () => (await save(phone, term?.epoch)) == "saved",
    );
    assert.equal(await save(laptop, ofUser.epoch), "STALE_EPOCH");
    await eventually("a fence without the role points to it", async () => {
      const answer = await phone.socket.emitWithAck(
        "without a role",
        term.epoch,
      );
      assert.equal(answer.error, "STALE_EPOCH");
      return answer.message.includes('pass { role: "ring" }');
    });
    laptop.client.lead("ring", () => {
      overlap ??= app.baton.leads(phone.far(), ring);
    });
    stop();
    await reaches(ring, laptop, "second");
    assert.equal(overlap, undefined);
    assert.ok(!laptop.heard.includes("first"));
    assert.equal(await save(phone, term.epoch), "STALE_EPOCH");

    phone.client.lead("ring", (given) => void (local = given), {
      per: "device",
    });
    await reaches({ ...ring, device: "phone" }, phone, "third");
    assert.equal(await save(phone, local.epoch), "STALE_EPOCH");
  });

  it("messages, shared state and slots pass, too", async (t) => {
    const app = await fencing(t);
    const [one, two] = [await open(t, app, "more"), await open(t, app, "more")];
    const got = [];
    two.client.on("message", ({ data }) => got.push(data));
    two.client.lead("uploads", () => got.push("slot"), { slots: 1 });
    await eventually("the slot", () => got.length);
    await one.client.send("all", "hi");
    await one.client.state("prefs").set("theme", "dark");
    const prefs = two.client.state("prefs");
    await eventually("both", () => prefs.get("theme") && got.includes("hi"));
  });
});

// Not beside the others: its burst could delay their echoes.
describe("with many pages", () => {
  after(() => lab.stop());

  it("the relay's limit for an address counts for each page", async (t) => {
    const address = (socket) => `127.0.1.${socket.handshake.auth.user}`;
    const relay = relays.strict.url;
    const app = await fencing(t, { relay, address });
    const pages = await Promise.all(
      Array.from({ length: 20 }, (_, user) => open(t, app, user)),
    );
    await Promise.all(pages.map((page) => page.leads()));
    // A page may repeat an attempt that was too slow, but none is refused.
    const metrics = await fetch(`${relay.replace("ws", "http")}/metrics`);
    assert.match(await metrics.text(), /^baton_relay_refused_rate_total 0$/m);
    const others = app.errors.filter((error) => !/timed out/.test(error));
    assert.deepEqual(others, []);
  });
});
