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
    if (typeof value == "object" && isBlob(value)) {
      read[name] = await readBlob(value);
    }
  }
  return encodeSync(read, warn);
}

/** Throws for a Blob, which only `encode` can read. */
export function encodeSync(fields: object, warn: (loss: string) => void) {
  const body: Fields = {};
  for (const [name, value] of Object.entries(fields)) {
    if (typeof value == "object" && isBinary(value)) {
      if (isBlob(value)) {
        throw new TypeError(`the Blob in ${name} can't be read at once`);
      }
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

interface Name {
  camel: string;
  isBytes: boolean;
  isOpaque: boolean;
}

/** An answer may repeat its names for thousands of sessions or partitions. */
const names = new Map<string, Name>();
const NAMES_MAX = 1000;

function parseName(text: string): Name {
  const isBytes = text.endsWith(BYTES);
  const stem = isBytes ? text.slice(0, -BYTES.length) : text;
  const camel = stem.replace(/_(.)/g, (_, small) => small.toUpperCase());
  const name = { camel, isBytes, isOpaque: OPAQUE.includes(text) };
  if (names.size < NAMES_MAX) {
    names.set(text, name);
  }
  return name;
}

function revive(json: unknown): unknown {
  if (typeof json != "object" || !json) {
    return json;
  }
  if (Array.isArray(json)) {
    return json.map(revive);
  }
  const fields: Fields = {};
  for (const text of Object.keys(json)) {
    const { camel, isBytes, isOpaque } = names.get(text) ?? parseName(text);
    const value = (json as Fields)[text];
    if (isBytes && typeof value == "string") {
      fields[camel] = Buffer.from(value, "base64");
    } else {
      fields[camel] = isOpaque ? value : revive(value);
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
