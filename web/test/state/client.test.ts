/* baton.state() in the whole client: before its part has loaded, and with an
 * older relay. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { decode, encode, tables } from "../../src/wire/codec.js";
import { FEATURE_STATE, SCHEMA, type Requests } from "../../src/state/wire.js";
import { pass } from "../kit.js";
import { baton, open, relay, useRelay } from "../page.js";
import { Cluster } from "./cluster.js";

useRelay();

const schema = tables(`${SCHEMA}TabFrame id subscribe14 put history`);

function serveState(): Cluster {
  const cluster = new Cluster();
  relay.features |= FEATURE_STATE;
  relay.on = (line, { id: re }) => {
    const frame = decode(schema, "TabFrame", line.raw.at(-1)!);
    const { subscribe, put, history } = frame as Partial<Requests>;
    const answers = history
      ? cluster.history(history.key)
      : put
        ? [cluster.put(put, "phone")]
        : [{}];
    const ours = !!(subscribe ?? put ?? history);
    const frames = [
      ...answers.map((answer) => ({ ...answer, re })),
      ...cluster.changes({ revision: 0 }).map((shared) => ({ shared })),
    ];
    if (ours) {
      line.say(...frames.map((one) => encode(schema, "RelayFrame", one)));
    }
    return ours;
  };
  return cluster;
}

test("calls before the part has loaded keep their order", async () => {
  const cluster = serveState();
  await open();
  const prefs = baton.state<{ n: number }>("prefs");
  const seen: unknown[] = [];
  prefs.subscribe("n", (n) => seen.push(n));
  prefs.subscribe(() => seen.push("removed"))();
  void prefs.set("n", 1);
  assert.equal(prefs.get("n"), 1);
  assert.equal(await prefs.update("n", (n = 0) => n + 1), 2);
  assert.deepEqual(cluster.values("prefs"), { n: 2 });
  assert.deepEqual(seen, [2]);
  assert.equal(baton.state("prefs").get("n"), 2);
});

test("the parts of a long history pass the host", async () => {
  serveState();
  await open();
  const prefs = baton.state("prefs");
  for (let n = 0; n < 10; n++) {
    await prefs.set("n", n);
  }
  assert.equal((await prefs.history("n")).length, 10);
});

test("an older relay gets no request, and the page a clear error", async () => {
  await open();
  const prefs = baton.state("prefs");
  const refusal = { status: "UNSUPPORTED", message: /upgrade/ };
  await assert.rejects(prefs.set("a", 1), refusal);
  await assert.rejects(prefs.ready, refusal);
  await pass(100);
  assert.equal(prefs.get("a"), undefined);
  assert.equal(relay.line.raw.length, 1);
});

test("an erased user's storage is cleared, also without a call of state()", async (t) => {
  const cleared: string[] = [];
  const succeed = (result: unknown) => {
    const request = { result, onsuccess: () => undefined };
    setImmediate(() => request.onsuccess());
    return request;
  };
  const objectStore = (name: string) => ({
    put: () => undefined,
    get: () => succeed(undefined),
    getAll: () => succeed([]),
    clear: () => cleared.push(name),
  });
  const base = {
    objectStoreNames: ["head"],
    transaction: () => ({ objectStore }),
    close: () => undefined,
  };
  Object.assign(globalThis, { indexedDB: { open: () => succeed(base) } });
  t.after(() => Reflect.deleteProperty(globalThis, "indexedDB"));
  await open();
  relay.line.end(4205, "the user was erased");
  await pass(100);
  assert.deepEqual(cleared, ["entries", "mine"]);
});

/** Returns the text of a message in relay.proto, without comments. */
function declared(message: string): string {
  const text = readFileSync("proto/baton/v1/relay.proto", "utf8");
  const pattern = new RegExp(`^message ${message} \\{.*?\\}`, "ms");
  return pattern.exec(text.replace(/\/\/.*/g, ""))![0];
}

test("the tables match relay.proto", () => {
  const names: Record<string, string> = {
    subscribe: "TabSubscribe",
    put: "TabPut",
    history: "TabHistory",
    version: "KeyState",
  };
  const nameOf = (table: string) =>
    names[table] ?? table[0].toUpperCase() + table.slice(1);
  const types: Record<string, string> = {
    u: "uint\\d+|Status",
    r: "uint64",
    o: "bool",
    s: "string",
    b: "bytes",
  };
  for (const [table, fields] of schema) {
    for (const { name, number, many, kind } of fields) {
      const type = `${many ? "repeated " : ""}(${types[kind] ?? nameOf(kind)})`;
      const field = new RegExp(`[{;]\\s+${type} ${name} = ${number};`);
      assert.match(declared(nameOf(table)), field);
    }
  }
});
