#!/usr/bin/env node
// A native-messaging host; host.json registers it with the browser. An extension
// calls chrome.runtime.connectNative("com.example.profiles"), gets all profiles
// at each change, and posts { name, profile } to change one.
import { connect } from "@baton/client";

const baton = await connect(process.env.BATON_URL, {
  token: process.env.BATON_TOKEN,
});
const profiles = baton.state("profiles");

// Each message is JSON, after its length in four bytes.
function post(message) {
  const body = Buffer.from(JSON.stringify(message));
  process.stdout.write(
    Buffer.concat([Buffer.from(Uint32Array.of(body.length).buffer), body]),
  );
}
profiles.subscribe((all) => post({ profiles: all }));

let rest = Buffer.alloc(0);
for await (const chunk of process.stdin) {
  rest = Buffer.concat([rest, chunk]);
  while (rest.length >= 4 && rest.length >= 4 + rest.readUInt32LE()) {
    const end = 4 + rest.readUInt32LE();
    const { name, profile } = JSON.parse(rest.subarray(4, end));
    rest = rest.subarray(end);
    await profiles
      .set(name, profile)
      .catch(({ message }) => post({ error: message }));
  }
}
await baton.close();
