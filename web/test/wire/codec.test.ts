import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { test } from "node:test";

import { decode, encode, type Message } from "../../src/wire/codec.js";

/* Relative to the repository's root, where the tests run. */
const PROTO = "proto/baton/v1/relay.proto";

test("the generated types and tables match relay.proto", () => {
  const { status, stderr } = spawnSync(process.execPath, [
    "web/wire.mjs",
    "--check",
  ]);
  assert.equal(status, 0, `${stderr}`);
});

function protoc(
  mode: "encode" | "decode",
  message: string,
  input: Uint8Array | string,
): Uint8Array {
  const way = `--${mode}=baton.v1.${message}`;
  return new Uint8Array(
    execFileSync("protoc", [way, "-Iproto", "-I/usr/include", PROTO], {
      input,
    }),
  );
}
const read = (message: string, data: Uint8Array): string =>
  new TextDecoder().decode(protoc("decode", message, data));

const bytes = (...list: number[]): Uint8Array => Uint8Array.from(list);

const relayFrames: [string, Message][] = [
  [
    'welcome { version: 1 namespace: "acme" group: "alice" device: "phone" token_ms: 4294967295 relay: "r1" }',
    {
      welcome: {
        version: 1,
        namespace: "acme",
        group: "alice",
        device: "phone",
        token_ms: 4294967295,
        relay: "r1",
      },
    },
  ],
  [
    "ping { seq: 300 echoes: 299 right_ms: 3200 next_ms: 2000 }",
    { ping: { seq: 300, echoes: 299, right_ms: 3200, next_ms: 2000 } },
  ],
  [
    'grant { tab: 3 level: LEVEL_GROUP epoch: 9007199254740991 right_ms: 5000 echoes: 300 state: "\\000\\377{}" }',
    {
      grant: {
        tab: 3,
        level: 2,
        epoch: Number.MAX_SAFE_INTEGER,
        right_ms: 5000,
        echoes: 300,
        state: bytes(0, 255, 123, 125),
      },
    },
  ],
  [
    're: 7 status: CONFLICT message: "ein Name, zwei Tabs: \\303\\274" state { tab: 1 }',
    {
      re: 7,
      status: 7,
      message: "ein Name, zwei Tabs: ü",
      state: {
        tab: 1,
        session: 0,
        device_role: 0,
        group_role: 0,
        resumed: false,
      },
    },
  ],
  [
    'delivery { tabs: [1, 200, 70000] device: "laptop" tab: "t" session: 12 data: "x" }',
    {
      delivery: {
        tabs: [1, 200, 70000],
        device: "laptop",
        tab: "t",
        session: 12,
        data: bytes(120),
        level: 0,
        epoch: 0,
      },
    },
  ],
  [
    'view { stream: 18446744073709551615 revision: 5 whole: true devices { device: "a" mask: 31 presence: PRESENCE_AWAY tabs: 2 capabilities { key: PRIORITY value: -100 } } leader { device: "a" } }',
    {
      view: {
        stream: bytes(255, 255, 255, 255, 255, 255, 255, 255, 255, 1),
        revision: 5,
        whole: true,
        recovered: false,
        devices: [
          {
            device: "a",
            mask: 31,
            presence: 2,
            tab: "",
            session: 0,
            epoch: 0,
            tabs: 2,
            activity: "",
            capabilities: [{ key: 9, value: -100 }],
          },
        ],
        leader: {
          device: "a",
          tab: "",
          session: 0,
          epoch: 0,
          backup_device: "",
        },
      },
    },
  ],
];

/** Drops missing and default values, which mean the same. */
function known(value: unknown): unknown {
  if (Array.isArray(value)) {
    return value.map(known);
  }
  if (typeof value != "object" || value instanceof Uint8Array || !value) {
    return value;
  }
  return Object.fromEntries(
    Object.entries(value)
      .filter(
        ([, part]) =>
          part !== undefined &&
          part !== 0 &&
          part !== "" &&
          part !== false &&
          (part as { length?: number }).length !== 0,
      )
      .map(([name, part]) => [name, known(part)]),
  );
}

for (const [text, message] of relayFrames) {
  const title = text.split(" ", 1)[0];
  test(`reads the output of protoc: ${title}`, () => {
    const data = protoc("encode", "RelayFrame", text);
    assert.deepEqual(known(decode("RelayFrame", data)), known(message));
    // protoc must read what we write.
    const again = encode("RelayFrame", message);
    assert.equal(read("RelayFrame", again), read("RelayFrame", data));
  });
}

test("protoc reads a hello with all fields", () => {
  const hello = {
    version: 1,
    token: "t",
    device: "phone",
    tabs: [
      {
        tab: 1,
        name: "tab",
        capabilities: [
          { key: 1, value: 80 },
          { key: 9, value: -5 },
          { key: 2, value: 0 },
        ],
        observer: true,
        session: 2 ** 40,
        secret: bytes(1, 2),
      },
    ],
    stream: bytes(0x80, 1),
    revision: 9,
  };
  const data = encode("TabFrame", { id: 1, hello });
  const text = read("TabFrame", data);
  assert.match(text, /session: 1099511627776/);
  assert.match(text, /stream: 128/);
  assert.match(text, /value: -5/);
  assert.match(text, /key: CHARGING\n/);
  assert.deepEqual(known(decode("TabFrame", data)), known({ id: 1, hello }));
});

test("unpacked, packed and unknown fields", () => {
  // Delivery.tabs is field 1 as unpacked varints. Field 99 follows in each wire
  // type.
  const inner = [8, 1, 8, 2, 0x98, 6, 5, 0x9a, 6, 1, 0, 0x9d, 6, 1, 2, 3, 4];
  const data = bytes(0x6a, inner.length, ...inner);
  const { delivery } = decode("RelayFrame", data);
  assert.deepEqual((delivery as { tabs: number[] }).tabs, [1, 2]);
});

test("a truncated message is refused, without reading beyond its end", () => {
  const data = protoc("encode", "RelayFrame", relayFrames[5][0]);
  let refused = 0;
  for (let n = 1; n < data.length; n++) {
    try {
      decode("RelayFrame", data.subarray(0, n));
    } catch (error) {
      assert.ok(error instanceof RangeError, String(error));
      refused++;
    }
  }
  assert.equal(refused, data.length - 1);
});

test("random bytes give a message or a RangeError", () => {
  let state = 1;
  const next = () => (state = (state * 48271) % 2147483647) % 256;
  for (let run = 0; run < 20_000; run++) {
    const data = Uint8Array.from({ length: next() % 40 }, next);
    try {
      decode("RelayFrame", data);
    } catch (error) {
      assert.ok(error instanceof RangeError, String(error));
    }
  }
});

test("names with the same hash stay apart", () => {
  for (const message of ["Aa", "BB", "Aa", "é", "Ã©", "é", "x".repeat(65)]) {
    const data = encode("RelayFrame", { message });
    assert.equal(decode("RelayFrame", data).message, message);
  }
});
