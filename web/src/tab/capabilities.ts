/* Reads the device's capabilities from the browser, in coarse steps, so that
 * the cluster gets only relevant changes. Unknown values are left out, because
 * elections treat them as neutral. */
import { hidden } from "./lifecycle.js";
import { failure, oneOf } from "../errors.js";
import type { Capabilities, Changes } from "../types.js";
import { INVALID, type Capability } from "../wire/wire.js";

/* Names by enum CapabilityKey, DeviceKind and Network of types.proto. */
const KEYS =
  " battery charging kind network rtt visible cores memory priority".split(" ");
const WORDS: Record<string, string[]> = {
  kind: " desktop laptop tablet phone server".split(" "),
  network: " ethernet wifi 4g 3g slow offline".split(" "),
};

export const CAPABILITIES = KEYS.join(" ").trim();

export function checkChanges(changes: Changes<unknown>): void {
  if (changes == undefined) {
    throw failure(INVALID, "update() needs an object with the changes");
  }
  for (const [name, value] of Object.entries(changes)) {
    oneOf(["activity", "features", ...KEYS], "field", name);
    if (WORDS[name] && value && value != "auto") {
      oneOf(WORDS[name], name, value);
    }
  }
}

interface Battery extends EventTarget {
  level: number;
  charging: boolean;
}
interface Connection extends EventTarget {
  type?: string;
  effectiveType?: string;
}
type Browser = Partial<Navigator> & {
  getBattery?: () => Promise<Battery>;
  connection?: Connection;
  deviceMemory?: number;
};

const here = (globalThis.navigator ?? {}) as Browser;
let battery: Battery | undefined;
/* Computers without a battery report a full, charging one, as laptops also do
 * at times. */
let laptop = false;

function kind(): string | undefined {
  const agent = here.userAgent ?? "";
  laptop ||= !!battery && (!battery.charging || battery.level < 1);
  // A browser's workers have no document, but a location.
  return !(globalThis.document ?? globalThis.location)
    ? "server"
    : /iPad|Tablet|Android(?!.*Mobile)/.test(agent)
      ? "tablet"
      : /Mobi/.test(agent)
        ? "phone"
        : laptop
          ? "laptop"
          : undefined;
}

function network(): string | undefined {
  const { type, effectiveType = "" } = here.connection ?? {};
  return here.onLine === false
    ? "offline"
    : /2g/.test(effectiveType)
      ? "slow"
      : effectiveType == "3g" || type == "cellular"
        ? effectiveType
        : type;
}

export const isPhone = (): boolean => kind() == "phone";

/** Returns all known capabilities; `set` overrides the browser's values. */
export function readCapabilities(set: Capabilities): Capability[] {
  const known: Record<string, unknown> = {
    battery: battery && Math.ceil(battery.level * 10) * 10,
    charging: battery?.charging,
    kind: kind(),
    network: network(),
    visible: globalThis.document && !hidden(),
    cores: here.hardwareConcurrency,
    memory: here.deviceMemory && here.deviceMemory * 1024,
  };
  for (const [name, value] of Object.entries(set)) {
    if (value != "auto") {
      known[name] = value;
    }
  }
  return KEYS.flatMap((name, key) => {
    const value = known[name];
    const number = WORDS[name]
      ? WORDS[name].indexOf(value as string)
      : Number(value ?? NaN);
    return number >= 0 || (name == "priority" && number < 0)
      ? [{ key, value: Math.round(number) }]
      : [];
  });
}

/** Converts capabilities back to names and values. */
export const describe = (list: Capability[]): Capabilities =>
  Object.fromEntries(
    list.map(({ key, value }) => {
      const name = KEYS[key];
      return [
        name,
        name == "charging" || name == "visible"
          ? !!value
          : (WORDS[name]?.[value] ?? value),
      ];
    }),
  );

/** Calls `changed` when the result of readCapabilities() may have changed. */
export function watchCapabilities(
  changed: () => void,
  signal?: AbortSignal,
): void {
  here.connection?.addEventListener("change", changed, { signal });
  here
    .getBattery?.()
    .then((found) => {
      battery = found;
      changed();
      found.addEventListener("levelchange", changed, { signal });
      found.addEventListener("chargingchange", changed, { signal });
    })
    .catch(() => undefined);
}
