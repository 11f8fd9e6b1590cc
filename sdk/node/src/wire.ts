// The relays' JSON has names like `ttl_ms`, and bytes in fields like
// `data_base64`. Callers see `ttlMs`, and bytes in `data`.
import { BatonError } from "./errors.js";
import {
  copyBytes,
  describeLoss,
  isBinary,
  isBlob,
  isEmptied,
  readBlob,
} from "./values.js";

export type Fields = Record<string, unknown>;

const BYTES = "_base64";
/** An app's own values stay as they are. */
const OPAQUE = ["data", "value", "state"];

/** Throws if JSON leaves nothing of a value. A baton moves on without its state. */
function check(name: string, value: unknown, warn: (loss: string) => void) {
  const json = JSON.stringify(value);
  const loss = describeLoss(name, value, json);
  if (loss && name != "state" && isEmptied(value, json)) {
    throw new BatonError("INVALID", loss, 400);
  }
  if (loss) {
    warn(loss);
  }
}

export async function encode(
  fields: object,
  warn: (loss: string) => void,
): Promise<string> {
  const read: Fields = { ...fields };
  for (const [name, value] of Object.entries(read)) {
    if (isBlob(value)) {
      read[name] = await readBlob(value);
    }
  }
  return encodeSync(read, warn);
}

/** Throws for a Blob, which only `encode` can read. */
export function encodeSync(fields: object, warn: (loss: string) => void) {
  const body: Fields = {};
  for (const [name, value] of Object.entries(fields)) {
    if (isBlob(value)) {
      throw new TypeError(`the Blob in ${name} can't be read at once`);
    } else if (isBinary(value)) {
      body[name + BYTES] = Buffer.from(copyBytes(value)).toString("base64");
    } else {
      if (OPAQUE.includes(name)) {
        check(name, value, warn);
      }
      body[name.replace(/[A-Z]/g, (big) => `_${big.toLowerCase()}`)] = value;
    }
  }
  return JSON.stringify(body);
}

/** Works in place, because an answer may list thousands of partitions. */
function revive(json: unknown): unknown {
  const fields = (typeof json == "object" && json ? json : {}) as Fields;
  for (const name of Object.keys(fields)) {
    const value = OPAQUE.includes(name) ? fields[name] : revive(fields[name]);
    if (name.includes("_")) {
      const bytes = name.endsWith(BYTES);
      const stem = bytes ? name.slice(0, -BYTES.length) : name;
      const camel = stem.replace(/_(.)/g, (_, small) => small.toUpperCase());
      fields[camel] = bytes ? Buffer.from(`${value}`, "base64") : value;
      delete fields[name];
    }
  }
  return json;
}

/** Returns undefined for a text that is no JSON. */
export function decode<T>(text: string): T | undefined {
  try {
    return revive(JSON.parse(text)) as T;
  } catch {
    return undefined;
  }
}
