/* The kind of device that the browser seems to run on; unknown values aren't
 * guessed. */
import assert from "node:assert/strict";
import { test } from "node:test";

const KIND = 3;
const LAPTOP = 2;
const MAINS = { level: 1, charging: true };
const battery = Object.assign(new EventTarget(), MAINS);
const navigator = { getBattery: () => Promise.resolve(battery) };
Object.defineProperty(globalThis, "navigator", { value: navigator });
Object.defineProperty(globalThis, "document", { value: {} });
const { watchCapabilities, readCapabilities } =
  await import("../../src/tab/capabilities.js");
await new Promise<void>((done) => watchCapabilities(done));

/** The order matters, because a known kind stays. */
for (const [what, now, kind] of [
  ["on the mains, as it looks without a battery", MAINS, undefined],
  ["charging", { level: 0.43, charging: true }, LAPTOP],
  ["full at last", MAINS, LAPTOP],
] as const) {
  test(`a computer that is ${what}: ${kind ? "laptop" : "unknown"}`, () => {
    Object.assign(battery, now);
    assert.equal(
      readCapabilities({}).find(({ key }) => key == KIND)?.value,
      kind,
    );
  });
}
