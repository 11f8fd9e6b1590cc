/* The option `encrypt`: keys, messages and requests. */
import assert from "node:assert/strict";
import { pbkdf2Sync } from "node:crypto";
import { test } from "node:test";

import type { Key } from "../../src/types.js";
import { FAILURE_NO_HANDLER, type Delivery } from "../../src/wire/wire.js";
import { tokenOf } from "../kit.js";
import { ALICE, decrypt, hub, ONE, TWO, until, useHub } from "./hub.js";

useHub();

const plain = (value: unknown) => Buffer.from(JSON.stringify(value));
const aes = (usages: KeyUsage[], name = "AES-GCM") =>
  crypto.subtle.importKey("raw", ONE, name, false, usages);

test("a relay gets a message in the documented format", async () => {
  const [pc, phone] = [await hub.open("pc"), await hub.open("phone")];
  await pc.baton.send("all", "secret", { kind: "note" });
  await pc.baton.send("all", "secret", { kind: "note" });
  await until(() => phone.heard.length == 2);
  assert.deepEqual(phone.heard, ["secret", "secret"]);
  const [{ data, id }, second] = hub.sent;
  assert.equal(decrypt(ONE, data, ALICE, "message", id!, "note"), '"secret"');
  assert.equal(data.length, '"secret"'.length + 33);
  assert.notDeepEqual(data.slice(5, 17), second.data.slice(5, 17));
});

test("an encrypted message with `latest` replaces one that waits", async () => {
  const [pc, phone] = [await hub.open("pc"), await hub.open("phone")];
  const take = hub.take.bind(hub);
  const late: (() => void)[] = [];
  hub.take = (line, frame) => void late.push(() => take(line, frame));
  const sent = Array.from({ length: 20 }, (_, n) =>
    pc.baton.send("all", `${n}`.padEnd(4000), { latest: true }),
  );
  await sent[18];
  hub.take = take;
  late.forEach((arrive) => arrive());
  await until(() => Number(phone.heard.at(-1)) == 19);
  assert.ok(phone.heard.length < 10, `${phone.heard.length}`);
});

test("bytes, a CryptoKey and a passphrase are keys", async () => {
  const key = await aes(["encrypt", "decrypt"]);
  const derived = pbkdf2Sync("schön", "alice", 600_000, 32, "sha256");
  const passphrase = "schön".normalize("NFD");
  const pc = await hub.open("pc", { encrypt: key });
  const phone = await hub.open("phone", {
    encrypt: [{ passphrase, salt: "alice" }, ONE],
  });
  await pc.baton.send("all", "secret");
  await until(() => phone.heard.length);
  await phone.baton.send("all", 1);
  const { data, id } = hub.sent[1];
  assert.deepEqual(phone.heard, ["secret"]);
  assert.equal(decrypt(derived, data, ALICE, "message", id!, ""), "1");
});

test("connect() refuses a bad or missing key before it dials", async () => {
  for (const encrypt of [
    ...[undefined, null, true, "secret", [], {}, [ONE, undefined]],
    new Uint8Array(31),
    { passphrase: "secret", salt: "" },
    await aes(["decrypt"]),
    await aes(["encrypt", "decrypt"], "AES-CBC"),
  ] as Key[]) {
    await assert.rejects(hub.open("pc", { encrypt }), {
      status: "INVALID",
      message: /^(?!.*secret)a key in `encrypt` must be/,
    });
  }
  assert.deepEqual(hub.lines, []);
  const { baton } = await hub.open("pc", { encrypt: false });
  await baton.send("all", 1);
  assert.deepEqual([...hub.sent[0].data], [...plain(1)]);
});

test("messages keep their order if Web Crypto doesn't", async (t) => {
  const [pc, phone] = [await hub.open("pc"), await hub.open("phone")];
  for (const name of ["encrypt", "decrypt"] as const) {
    const real = crypto.subtle[name].bind(crypto.subtle);
    let calls = 0;
    t.mock.method(
      crypto.subtle,
      name,
      async (...given: [never, never, never]) => {
        const [result] = await Promise.all([
          real(...given),
          new Promise((go) => setTimeout(go, 20 - (calls++ % 20))),
        ]);
        return result;
      },
    );
  }
  const numbers = Array.from({ length: 60 }, (_, at) => at);
  await Promise.all(numbers.map((n) => pc.baton.send("all", n)));
  await until(() => phone.heard.length == numbers.length);
  assert.deepEqual(phone.heard, numbers);
});

test("a changed, moved or plain message is reported, and isn't shown", async () => {
  const [pc, phone] = [await hub.open("pc"), await hub.open("phone")];
  const lies: [Partial<Delivery> | ((old: Delivery) => object), RegExp][] = [
    [{ data: plain("forged") }, /isn't encrypted/],
    [{ data: new Uint8Array() }, /isn't encrypted/],
    [{ data: plain("forged"), device: "" }, /the backend.*isn't encrypted/],
    [({ data }) => ({ data: data.slice(0, 9) }), /changed/],
    [({ data }) => ({ data: data.with(20, data[20] ^ 1) }), /changed/],
    [{ kind: "other" }, /another place/],
    [{ id: 7 }, /another place/],
  ];
  for (const [lie, why] of lies) {
    hub.lie = (old) => ({
      ...old,
      ...(typeof lie == "function" ? lie(old) : lie),
    });
    await pc.baton.send("all", "secret", { keep: false });
    await until(() => phone.errors.length);
    const [{ status, message }] = phone.errors.splice(0);
    assert.equal(status, "UNREADABLE");
    assert.match(message, why);
  }
  assert.deepEqual(phone.heard, []);
});

test("another user or key can't read a kept message, and gets a gap", async () => {
  const pc = await hub.open("pc");
  const bob = await hub.open("bob", { token: tokenOf("bob") });
  const other = await hub.open("other", { encrypt: TWO });
  hub.lie = (old) => ({ ...old, keep: false, revision: 9 });
  await pc.baton.send("all", "secret");
  await until(() => bob.heard.length && other.heard.length);
  assert.deepEqual([bob.heard, other.heard], [["gap"], ["gap"]]);
  assert.match(bob.errors[0].message, /another place/);
  assert.match(other.errors[0].message, /the key [0-9a-f]{8}, which this page/);
  // Else each connection would bring it again.
  hub.line.end(1006, "");
  await until(() => hub.lines[3]?.last("hello"));
  assert.equal(hub.line.last("hello")!.kept!.revision, 9);
});

test("a user's name can't stand for a room, or for more fields", async () => {
  for (const [user, ...place] of [
    ["baton-room:board", "acme/baton-room:board"],
    ["alice\0request\x005", ALICE, "request", "5"],
  ]) {
    const { baton } = await hub.open("pc", { token: tokenOf(user) });
    await baton.send("all", "secret");
    const { data, id } = hub.sent.pop()!;
    assert.throws(() => decrypt(ONE, data, ...place, "message", id!, ""));
  }
});

test("requests, answers and a handler's error are encrypted", async () => {
  const [pc, phone] = [await hub.open("pc"), await hub.open("phone")];
  const ask = (data: unknown) => pc.baton.request({ device: "phone" }, data);
  await assert.rejects(ask("secret"), { status: "UNSUPPORTED" });
  phone.baton.respond((data) => {
    assert.notEqual(data, "throw", "a secret reason");
    return data;
  });
  const bytes = new TextEncoder().encode("secret");
  assert.deepEqual(await ask({ secret: 1 }), { secret: 1 });
  assert.deepEqual(await ask(bytes), bytes);
  assert.equal(await ask(undefined), undefined);
  await assert.rejects(ask("throw"), { status: "FAILED", message: /secret/ });
});

test("an answer is bound to its request", async () => {
  const [pc, phone] = [await hub.open("pc"), await hub.open("phone")];
  phone.baton.respond((data) => data);
  await pc.baton.request({ device: "phone" }, "yes");
  for (const data of [hub.sent[1].data, plain("forged")]) {
    hub.lie = (old) => (old.answers ? { ...old, data } : old);
    await assert.rejects(pc.baton.request({ device: "phone" }, "no"), {
      status: "UNREADABLE",
      maybeDone: true,
    });
  }
});

test("a request with an unknown key reaches no handler, and fails at once", async () => {
  const pc = await hub.open("pc", { encrypt: TWO });
  const phone = await hub.open("phone");
  phone.baton.respond((data) => phone.heard.push(data));
  await assert.rejects(pc.baton.request({ device: "phone" }, "secret"), {
    status: "UNREADABLE",
    maybeDone: false,
  });
  assert.deepEqual(phone.heard, []);
  assert.match(phone.errors[0].message, /a request from pc\//);
});

test("the backend is refused in both directions, unless the app allows it", async () => {
  const request = { request: Uint8Array.of(5), tab: "@r1", data: plain("q") };
  const strict = await hub.open("pc");
  const refusal = { status: "NOT_ALLOWED", message: /plainBackend/ };
  strict.baton.respond(() => "secret");
  await assert.rejects(strict.baton.send("backend", "secret"), refusal);
  await assert.rejects(strict.baton.request("backend", "secret"), refusal);
  hub.deliver(hub.line, request);
  await until(() => hub.sent.length);
  assert.equal(hub.sent.pop()!.failed, FAILURE_NO_HANDLER);

  const { baton, heard, errors } = await hub.open("tv", { plainBackend: true });
  baton.respond((data) => `${data}!`);
  await baton.send("backend", "up");
  hub.deliver(hub.line, { data: plain("down") });
  hub.deliver(hub.line, { data: plain("forged"), device: "pc" });
  hub.deliver(hub.line, request);
  await until(() => hub.sent.length == 2);
  const texts = hub.sent.map(({ data }) => `${Buffer.from(data)}`);
  assert.deepEqual(texts, ['"up"', '"q!"']);
  assert.deepEqual([heard, errors.length], [["down"], 1]);
});

test("a refusal for size names the bytes of encryption", async () => {
  const { baton } = await hub.open("pc");
  await baton.send("all", new Uint8Array(4096 - 33));
  await assert.rejects(baton.send("all", new Uint8Array(4096 - 32)), {
    status: "LIMIT",
    message: /4097 bytes.* 4096.*encryption adds 33 bytes/,
  });
});

test("messages from before the first connection are bound to their user", async () => {
  const phone = await hub.open("phone");
  hub.up = false;
  const { baton } = await hub.open("pc");
  const sent = [1, 2, 3].map((n) => baton.send("all", `secret ${n}`));
  await until(() => baton.debug.snapshot().queue == 3);
  hub.up = true;
  await Promise.all(sent);
  await until(() => phone.heard.length == 3);
  assert.deepEqual(phone.heard, ["secret 1", "secret 2", "secret 3"]);
  assert.equal(hub.sent.length, 3);
});
