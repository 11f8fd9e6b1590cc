import assert from "node:assert/strict";
import { test } from "node:test";

import { frame, Op, reader } from "../../src/wire/frames.js";

test("frames arrive whole, however the stream is cut", () => {
  const texts = ["", "a", "b".repeat(126), "c".repeat(65_536)];
  const stream = Buffer.concat([
    ...texts.map((text, at) => frame(Op.Binary, Buffer.from(text), at == 2)),
    Buffer.of(Op.Binary, 1, 120), // a first fragment
    frame(Op.Ping, Buffer.from("ping"), false),
    frame(Op.More, Buffer.from("y"), false),
  ]);
  for (const step of [3, 7, 100, stream.length]) {
    const got: string[] = [];
    const read = reader((_, data) => got.push(Buffer.from(data).toString()), {
      bytes: 65_536,
    });
    for (let at = 0; at < stream.length; at += step) {
      read(Buffer.from(stream.subarray(at, at + step)));
    }
    assert.deepEqual(got, [...texts, "ping", "xy"]);
  }
});
