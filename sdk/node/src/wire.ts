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

/** An answer may repeat its names for thousands of sessions or partitions. */
const camelNames = new Map<string, string>();
const NAMES_MAX = 1000;

function camelCase(name: string): string {
  let camel = camelNames.get(name);
  if (camel == undefined) {
    const stem = name.endsWith(BYTES) ? name.slice(0, -BYTES.length) : name;
    camel = stem.replace(/_(.)/g, (_, small) => small.toUpperCase());
    if (camelNames.size < NAMES_MAX) {
      camelNames.set(name, camel);
    }
  }
  return camel;
}

function revive(json: unknown): unknown {
  if (typeof json != "object" || !json) {
    return json;
  }
  if (Array.isArray(json)) {
    return json.map(revive);
  }
  const fields: Fields = {};
  for (const name of Object.keys(json)) {
    const value = (json as Fields)[name];
    if (typeof value == "string" && name.endsWith(BYTES)) {
      fields[camelCase(name)] = Buffer.from(value, "base64");
    } else {
      fields[camelCase(name)] = OPAQUE.includes(name) ? value : revive(value);
    }
  }
  return fields;
}

/** Returns undefined for a text that is no JSON. */
export function decode<T>(text: string): T | undefined {
  try {
    return revive(JSON.parse(text)) as T;
  } catch {
    return undefined;
  }
}
