// Two devices of a user without a browser: a laptop on a bad network, and a
// phone that reaches a relay directly. Fails by an exception.
//
//   node network_pages.mjs fallback PROXY RELAY TOKEN [SWITCH]
//   node network_pages.mjs stop PROXY RELAY TOKEN PID...
//   node network_pages.mjs slow RELAY RELAY TOKEN
//   node network_pages.mjs guarded PROXY RELAY TOKEN SECRET SWITCH
//   node network_pages.mjs old PROXY RELAY TOKEN SECRET
//
// The proxy passes WebSockets once the file SWITCH exists. The PIDs are those of
// the relays r0, r1 and so on. SECRET signs tokens.
import assert from "node:assert/strict";
import { createHmac, randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";

import { connect } from "../../build/web/node.js";
import { eventually } from "../../examples/kit/wait.mjs";
import { startLink } from "../browser/link.mjs";

const [story, proxy, relay, token, ...more] = process.argv.slice(2);
const upTo = (n) => Array.from({ length: n }, (_, at) => at);

async function device(name, url, options) {
  const baton = await connect(url, { token, device: name, ...options });
  const it = { baton, heard: [], terms: [], qualities: [] };
  baton.on("message", ({ data }) => it.heard.push(data.n));
  baton.on("gap", () => it.heard.push("gap"));
  baton.on("quality", (quality) => it.qualities.push(quality));
  it.quality = () => it.qualities.at(-1);
  it.lead = () => baton.lead("user", (term) => void it.terms.push(term));
  return it;
}

const meet = (...devices) =>
  eventually("both know each other", () =>
    devices.every(
      ({ baton }) =>
        baton.debug.snapshot().devices.filter(({ tabs }) => tabs).length == 2,
    ),
  );

/** Some messages are longer than a request, and all longer than an answer. */
async function exchange(from, to, keep) {
  const target = { device: to.baton.device };
  const all = upTo(40);
  for (const some of [all.slice(0, 20), all.slice(20)]) {
    const sent = some.map((n) => {
      const pad = "x".repeat(n % 20 == 10 ? 65_000 : 500);
      return from.baton.send(target, { n, pad }, { keep });
    });
    await Promise.all(sent);
    await eventually("all arrive", () => to.heard.length > some.at(-1));
  }
  assert.deepEqual(to.heard.splice(0), all);
}

async function fallback(switchFile, options = { token: () => token }) {
  let tokens = 0;
  const laptop = await device("laptop", proxy, {
    ...options,
    token: (key) => (tokens++, options.token(key)),
  });
  laptop.lead();
  await eventually("it leads", () => laptop.terms.length && laptop.quality());
  assert.equal(laptop.quality().via, "http");
  const room = await laptop.baton.join("board");
  room.lead((term) => void laptop.terms.push(term));
  await eventually("it leads the room", () => laptop.terms.length == 2);
  const phone = await device("phone", relay, options);
  phone.lead();
  await meet(laptop, phone);
  for (const keep of [true, false]) {
    await exchange(laptop, phone, keep);
    await exchange(phone, laptop, keep);
  }
  if (switchFile) {
    const asked = tokens;
    let n = 0;
    writeFileSync(switchFile, "");
    await eventually("it's back on a WebSocket", async () => {
      // A message is under way whenever the move may begin.
      await laptop.baton.send({ device: "phone" }, { n: n++ }, { keep: false });
      return laptop.quality().via == "websocket";
    });
    await eventually("all arrive", () => phone.heard.length >= n);
    assert.deepEqual(phone.heard, upTo(n));
    assert.equal(tokens, asked, "the move doesn't wait for a token");
  }
  const { pings } = laptop.baton.debug.snapshot();
  await eventually("a ping", () => laptop.baton.debug.snapshot().pings > pings);
  assert.deepEqual(
    laptop.terms.map(({ signal }) => signal.aborted),
    [false, false],
    "it has led all the time",
  );
  laptop.terms[0].state = "half done";
  await laptop.baton.close();
  await eventually("the phone leads", () => phone.terms.length);
  assert.equal(phone.terms[0].state, "half done");
  await phone.baton.close();
}

/** Options for a device whose tokens name its key. */
function bound(secret) {
  const [head, body] = token.split(".");
  const sign = ({ jkt }) => {
    const claims = {
      ...JSON.parse(Buffer.from(body, "base64url")),
      cnf: { jkt },
    };
    const text = `${head}.${Buffer.from(JSON.stringify(claims)).toString("base64url")}`;
    return `${text}.${createHmac("sha256", secret).update(text).digest("base64url")}`;
  };
  return { deviceKey: true, token: sign };
}

const guarded = (secret, switchFile) =>
  fallback(switchFile, { ...bound(secret), encrypt: randomBytes(32) });

/** A relay of 0.3.0 passes ciphertext on, and has no keys and no HTTP links. */
async function old(secret) {
  const says = async (url, options, words) => {
    const { baton, message } = await device("lost", url, options).catch(
      (error) => error,
    );
    const reason = () => message ?? baton.debug.snapshot().status.reason;
    await eventually(`it says ${words}`, () => words.test(reason()));
    assert.ok(!baton?.debug.snapshot().session);
    await baton?.close();
  };
  const refused = Promise.all([
    says(relay, bound(secret), /too old for deviceKey/),
    says(proxy, {}, /0\.3\.0 has no fallback/),
  ]);
  const encrypt = randomBytes(32);
  const laptop = await device("laptop", relay, { encrypt });
  const phone = await device("phone", relay, { encrypt });
  await meet(laptop, phone);
  for (const keep of [true, false]) {
    await laptop.baton.send("all", { n: keep }, { keep, kind: "note" });
    await eventually("it arrives", () => phone.heard.pop() === keep);
  }
  phone.baton.respond((n) => n + 1);
  assert.equal(await laptop.baton.request({ device: "phone" }, 1), 2);
  await laptop.baton.state("notes").set("a", 1);
  await eventually("the value", () => phone.baton.state("notes").get("a"));
  await Promise.all([refused, laptop.baton.close(), phone.baton.close()]);
}

/** The laptop's relay stops, and the next one dies. */
async function stop(...pids) {
  const laptop = await device("laptop", proxy);
  const status = () => laptop.baton.debug.snapshot().status;
  laptop.lead();
  await eventually("it leads", () => laptop.terms.length);
  for (const signal of ["SIGTERM", "SIGKILL"]) {
    const before = status().relay;
    process.kill(Number(pids[before.slice(1)]), signal);
    await eventually(
      "it's at another relay",
      () => status().state == "online" && status().relay != before,
    );
    await laptop.baton.send("all", {});
  }
  await eventually("it leads", () => laptop.terms.at(-1).right());
  assert.equal(laptop.terms.at(-1).epoch, laptop.terms[0].epoch);
  assert.equal(laptop.quality().via, "http");
  await laptop.baton.close();
}

async function slow() {
  const network = await startLink(new URL(proxy).port);
  const laptop = await device("laptop", `ws://127.0.0.1:${network.port}`);
  const phone = await device("phone", relay);
  const pad = "x".repeat(4000);
  const send = (from, to, n, urgency) =>
    from.baton.send(
      { device: to.baton.device },
      { n, pad },
      { urgency, keep: false },
    );
  const flood = async (from, to) => {
    const sent = [];
    for (const n of upTo(100)) {
      const one = send(from, to, n, "bulk");
      // The relay takes a message when it has answered.
      sent.push(from == phone ? await one : one);
    }
    return sent;
  };
  const expectOrder = async (to) => {
    await eventually("all arrive", () => to.heard.length == 101);
    assert.ok(to.heard.indexOf("urgent") <= 6, `${to.heard}`);
    assert.deepEqual(
      to.heard.filter((n) => n != "urgent"),
      upTo(100),
    );
  };
  await meet(laptop, phone);

  network.hold(true);
  const sent = await flood(laptop, phone);
  await eventually("a backlog", () => laptop.quality()?.backlog.up > 300_000);
  sent.push(send(laptop, phone, "urgent", "urgent"));
  await new Promise(setImmediate);
  network.hold(false);
  await Promise.all(sent);
  await expectOrder(phone);

  network.hold(true);
  await flood(phone, laptop);
  await send(phone, laptop, "urgent", "urgent");
  network.hold(false);
  await expectOrder(laptop);
  await eventually("no backlog", () => {
    const { rtt, backlog } = laptop.quality();
    return rtt > 0 && backlog.up + backlog.down == 0;
  });
  await laptop.baton.close();
  await phone.baton.close();
  network.stop();
}

await { fallback, guarded, old, stop, slow }[story](...more);
