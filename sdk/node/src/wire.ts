// The relays' JSON has names like `ttl_ms`, and bytes in fields like
// `data_base64`. Callers see `ttlMs`, and bytes in `data`.

export type Fields = Record<string, unknown>;

const BYTES = "_base64";
/** An app's own values stay as they are. */
const OPAQUE = ["data", "value", "state"];

export function encode(fields: object): string {
  const body: Fields = {};
  for (const [name, value] of Object.entries(fields)) {
    if (value instanceof Uint8Array) {
      body[name + BYTES] = Buffer.from(value).toString("base64");
    } else {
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
