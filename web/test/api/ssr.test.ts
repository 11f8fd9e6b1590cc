/* Which calls of connect() get the inert client. tests/apps/ssr.mjs runs the
 * real frameworks. */
import assert from "node:assert/strict";
import { test } from "node:test";

import { connect } from "../../src/node.js";
import { wantsInertClient } from "../../src/ssr/detect.js";
import { connect as inSvelteKit } from "../../src/ssr/sveltekit.js";
import type { Baton, Options } from "../../src/types.js";
import { settle } from "../kit.js";
import { useWarnings } from "./kit.js";

const warnings = useWarnings();

async function keepsWrites(connecting: Promise<Baton>): Promise<boolean> {
  const baton = await connecting;
  await baton.state("ssr").set("key", 1);
  const value = baton.state("ssr").get("key");
  await baton.close();
  return value == 1;
}

test("the inert client keeps nothing, calls nothing, and warns once", async () => {
  const baton = await connect({ ssr: true });
  const state = baton.state<{ n: number }>("visits");
  baton.lead("sync", () => assert.fail("it leads"));
  state.subscribe(() => assert.fail("it reports a change"));
  await state.ready;
  void state.set("n", 1);
  assert.equal(state.get("n"), undefined);
  await state.set("n", 2);
  assert.equal(await state.update("n", (n = 0) => n + 1), 1);
  assert.equal(await state.saved(), false);
  assert.equal(await baton.claim("once"), false);
  await assert.rejects(baton.request("leader", 1), { status: "UNSUPPORTED" });
  await assert.rejects(baton.join("room"), /server-side rendering/);

  const shown: unknown[] = [];
  const { stores } = baton;
  stores.state("visits").subscribe((all) => shown.push(all))();
  stores.leader("sync").subscribe(({ isMe }) => shown.push(isMe))();
  stores.status.subscribe(({ state }) => shown.push(state))();
  assert.deepEqual(shown, [{}, false, "connecting"]);
  assert.equal(warnings.filter((text) => /set\(\)/.test(text)).length, 1);
});

test("only a page's calls are inert, and only on a framework's server", async () => {
  const token = async () => (await fetch("/token")).text();
  const cases: [Options, hasUrl: boolean, isInert: boolean][] = [
    [{}, false, true],
    [{ device: "desk" }, false, true],
    [{ ssr: false }, false, false],
    [{ token }, true, true],
    [{ token: () => localStorage.token }, true, true],
    [
      { token: () => settle().then(() => localStorage.getItem("t")) },
      true,
      true,
    ],
    [{ token: () => `v1.${sessionStorage.getItem("token")}` }, true, true],
    [{ token: "" }, true, true],
    [{ token: () => "" }, true, true],
    [{ token: "bot's" }, true, false],
    [{ token: async () => "bot's" }, true, false],
    [{ token, device: "bot" }, true, false],
    [{ token, ssr: false }, true, false],
  ];
  for (const [options, hasUrl, isInert] of cases) {
    const where = { hasUrl, isFrameworkServer: true };
    assert.equal(await wantsInertClient(options, where), isInert);
    assert.equal(wantsInertClient(options, { hasUrl }), false);
  }
  assert.ok("localStorage" in globalThis && "sessionStorage" in globalThis);
});

test("server code whose token service fails is told that its writes are lost", async (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] });
  const failures = {
    "fetch failed": () => Promise.reject(new TypeError("fetch failed")),
    "reading 'token'": () => JSON.parse("{}").login.token,
    "no answer within 5 s": () => new Promise<string>(() => {}),
  };
  for (const [reason, token] of Object.entries(failures)) {
    const connecting = inSvelteKit("wss://relay.example", { token });
    await settle();
    t.mock.timers.tick(5000);
    const baton = await connecting;
    const state = baton.state<{ n: number }>("visits");
    const calls = [
      () => state.set("n", 1),
      () => state.update("n", () => 1),
      () => baton.send("all", 1),
    ];
    for (const call of calls) {
      void call(); // a page that doesn't wait must not end the server
      await assert.rejects(call, new RegExp(`${reason}.*ssr: false`));
    }
  }
});

test("Node.js programs and a SvelteKit app's tests get working clients", async (t) => {
  assert.ok(await keepsWrites(connect()));
  assert.ok(!(await keepsWrites(inSvelteKit())));
  process.env.VITEST = "true";
  t.after(() => delete process.env.VITEST);
  assert.ok(await keepsWrites(inSvelteKit()));
});
