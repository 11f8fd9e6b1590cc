// docs/build/first-login.md, with each row of its table.
import assert from "node:assert/strict";
import { test } from "node:test";

import { filesOf, startApp, withRelay } from "./project.mjs";

/* `stop` names the write to the account at which the move waits for go(). */
const main = ({ url, token }) => `import { connect } from "@baton/client";
import { logIn } from "./account.js";
import { carryOver } from "./guest.js";
const options = { token: "${token}", scope: "alice" };
const union = (mine, theirs) => [...new Set([...theirs, ...mine])];
const pause = () => new Promise((go) => (globalThis.go = go));
globalThis.guest = await connect();
globalThis.phone = await connect("${url}", { ...options, device: "phone" });
globalThis.logIn = () => logIn("${url}", options);
globalThis.moved = [];
globalThis.move = async (name, stop, more) => {
  globalThis.baton = await connect("${url}", { ...options, ...more });
  async function update(key, change) {
    if (stop == "before " + key) await pause();
    await baton.state(name).update(key, change);
    moved.push(key);
    if (stop == "after " + key) await pause();
  }
  await carryOver({ state: () => ({ update }) }, name, union);
};`;
const GUEST = { a: [1], b: [2], c: [3] };
const MERGED = { a: [1], b: [9, 2], c: [3] };

/** The guest has three keys, and the account has one of them. */
async function fill(tab, name) {
  for (const [key, value] of Object.entries(GUEST)) {
    await tab.evaluate(`guest.state("${name}").set("${key}", [${value}])`);
  }
  await tab.evaluate(`phone.state("${name}").set("b", [9])`);
}

/** Waits until the account has these values, and the guest has none. */
async function arrived(tab, name, values = MERGED) {
  const entries = (client) =>
    `JSON.stringify(Object.entries(${client}.state("${name}").all()).sort())`;
  await tab.until(
    `${entries("phone")} == '${JSON.stringify(Object.entries(values))}'`,
  );
  await tab.evaluate(`guest.state("${name}").ready`);
  await tab.until(`${entries("guest")} == "[]"`);
}

async function reload(tab) {
  await tab.evaluate("started = false");
  await tab.reload();
  await tab.until("started");
}

const CASES = {
  async "the login moves the cart, and the next one moves nothing"([tab]) {
    await fill(tab, "cart");
    await tab.evaluate(
      "logIn().then((baton) => void (globalThis.baton = baton))",
    );
    await arrived(tab, "cart");
    await tab.evaluate(`baton.state("cart").delete("a")`);
    await tab.evaluate(`move("cart")`);
    assert.deepEqual(await tab.evaluate("moved"), []);
    await arrived(tab, "cart", { b: [9, 2], c: [3] });
  },

  async "a page reloads in the middle"([tab]) {
    for (const stop of ["before b", "after b"]) {
      await fill(tab, stop);
      await tab.evaluate(`void move("${stop}", "${stop}")`);
      await tab.until("go");
      await reload(tab);
      await tab.evaluate(`move("${stop}")`);
      await arrived(tab, stop);
    }
  },

  async "a page reloads while its write waits for the network"([tab]) {
    await fill(tab, "offline");
    // The waiting write doesn't know this value.
    await tab.evaluate(`phone.state("offline").set("a", [8])`);
    const offline = `{ token: () => null, wait: false, device: "new" }`;
    await tab.evaluate(`void move("offline", "", ${offline})`);
    await tab.until(
      `baton.state("offline").get("a") && baton.state("offline").saved()`,
    );
    await reload(tab);
    await tab.evaluate(`move("offline", "", { device: "new" })`);
    await arrived(tab, "offline", { ...MERGED, a: [8, 1] });
  },

  async "two tabs log in at once"(tabs) {
    await fill(tabs[0], "two");
    await Promise.all(tabs.map((tab) => tab.evaluate(`move("two")`)));
    const moved = await Promise.all(tabs.map((tab) => tab.evaluate("moved")));
    assert.deepEqual(moved.flat().sort(), ["a", "b", "c"]);
    await arrived(tabs[1], "two");
  },

  async "a waiting tab finishes the move of a tab that reloads"([
    first,
    second,
  ]) {
    await fill(first, "waits");
    await first.evaluate(`void move("waits", "after b")`);
    await first.until("go");
    await Promise.all([second.evaluate(`move("waits")`), reload(first)]);
    await arrived(second, "waits");
  },

  async "a guest's tab writes during the move"([user, guest]) {
    await fill(user, "late");
    await user.evaluate(`void move("late", "before b")`);
    await user.until("go");
    await guest.evaluate(`guest.state("late").set("b", [2, 4])`);
    await user.evaluate("void setInterval(() => go(), 10)");
    await arrived(user, "late", { ...MERGED, b: [9, 2, 4] });
  },

  async "a refused value stays in the browser"([tab]) {
    const big = (letter) => `["${letter}".repeat(40_000)]`;
    await tab.evaluate(`guest.state("big").set("a", ${big("g")})`);
    await tab.evaluate(`phone.state("big").set("a", ${big("p")})`);
    await assert.rejects(tab.evaluate(`move("big")`), /the limit is/);
    await reload(tab);
    await tab.until(`guest.state("big").get("a")[0].length == 40_000`);
  },
};

test("the first login carries the guest's state over", (t) =>
  withRelay(async (relay) => {
    const open = await startApp(t, {
      files: {
        ...filesOf("docs/build/first-login.md"),
        "main.js": main(relay),
      },
      built: true,
    });
    const tabs = [await open(), await open()];
    for (const [title, run] of Object.entries(CASES)) {
      await t.test(title, () => run(tabs));
      await Promise.all(tabs.map(reload));
    }
  }));
