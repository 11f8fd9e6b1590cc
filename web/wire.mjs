// Generates the types, constants and field tables of relay.proto in src/wire/.
//
//   node wire.mjs            writes them
//   node wire.mjs --check    fails if they are out of date
import { readFileSync, writeFileSync } from "node:fs";

import { format } from "prettier";

/** The TypeScript type of each scalar, and its kind in src/wire/codec.ts. */
const SCALARS = {
  uint32: ["number", "UINT"],
  uint64: ["number", "UINT"],
  sint32: ["number", "SINT"],
  bool: ["boolean", "BOOL"],
  string: ["string", "STRING"],
  bytes: ["Uint8Array", "BYTES"],
  opaque: ["Uint8Array", "OPAQUE"],
  view: ["Uint8Array", "VIEW"],
};
/** These fields use all 64 bits, or hold a frame that another host reads. */
const READ_AS = {
  stream: "opaque",
  request: "opaque",
  answers: "opaque",
  frame: "view",
};
/** Each becomes a constant of fields.ts. */
const KINDS = ["UINT", "SINT", "BOOL", "OPAQUE", "STRING", "BYTES", "VIEW"];
/** Each message of an app makes these. Engines build literals fastest. */
const FREQUENT = {
  RelayFrame: "RelayFrame",
  "RelayFrame.room": "RoomFrame",
  "RelayFrame.delivery": "Delivery",
  "RelayFrame.kept": "Kept",
};
const ZEROS = {
  UINT: 0,
  BOOL: false,
  STRING: '""',
  BYTES: "NONE",
  VIEW: "NONE",
};
/** Their values lie in fields that are plain numbers. */
const MORE_ENUMS = ["CloseCode", "Feature"];

const text = ["types", "relay"]
  .map((name) => new URL(`../proto/baton/v1/${name}.proto`, import.meta.url))
  .map((file) => readFileSync(file, "utf8"))
  .join("")
  .replace(/\/\/.*/g, "")
  .replace(/oneof \w+ \{([^}]*)\}/g, "$1");

/** Returns the bodies of all messages or all enums, by name. */
const declared = (keyword) =>
  new Map(
    [...text.matchAll(RegExp(`${keyword} (\\w+) \\{([^}]*)\\}`, "g"))].map(
      ([, name, body]) => [name, body],
    ),
  );
const messages = declared("message");
const enums = declared("enum");

const fieldsOf = (message) =>
  [...messages.get(message).matchAll(/(repeated )?(\w+) (\w+) = (\d+);/g)].map(
    ([, repeated, type, name, number]) => ({
      name,
      number,
      repeated,
      type: READ_AS[name] ?? type,
    }),
  );

/** Returns the types that occur in a frame. */
function typesIn(frame) {
  const types = new Set([frame]);
  for (const name of types) {
    if (messages.has(name)) {
      fieldsOf(name).forEach(({ type }) => types.add(type));
    }
  }
  return types;
}

const received = typesIn("RelayFrame");
const used = [...new Set([...typesIn("TabFrame"), ...received, ...MORE_ENUMS])];
const formsOf = (type) =>
  enums.has(type) ? SCALARS.uint32 : (SCALARS[type] ?? [type, type]);

function constantsOf(name) {
  const values = enums.get(name).match(/\w+ = \d+;/g);
  return `/* enum ${name} */\n${values.map((one) => `export const ${one}`).join("")}`;
}

/** A sender may leave out any field. The decoder fills in zeros. */
function interfaceOf(message) {
  const decoded = received.has(message) && message != "RelayFrame";
  const fields = fieldsOf(message).map(({ name, type, repeated }) => {
    const hasZero = repeated || !(messages.has(type) || type == "opaque");
    const optional = decoded && hasZero ? "" : "?";
    return `${name}${optional}: ${formsOf(type)[0]}${repeated ? "[]" : ""};`;
  });
  return `export interface ${message} {${fields.join("")}}`;
}

function tableOf(message) {
  const fields = [];
  for (const { name, number, type, repeated } of fieldsOf(message)) {
    const kind = messages.has(type) ? tableOf(type) : formsOf(type)[1];
    fields[number - 1] = `${name}: ${repeated ? `[${kind}]` : kind}`;
  }
  return `{${Array.from(fields, (field, at) => field ?? `_${at + 1}: null`)}}`;
}

function blankOf([path, message]) {
  const fields = fieldsOf(message).flatMap(({ name, type, repeated }) => {
    const zero = repeated ? "[]" : ZEROS[formsOf(type)[1]];
    return zero == undefined ? [] : `${name}: ${zero}`;
  });
  return `"${path}": () => ({${fields}})`;
}

const usedMessages = used.filter((name) => messages.has(name));
const statuses = enums.get("Status").match(/\w+(?= =)/g);
const files = {
  "relay.ts": [
    ...used.filter((name) => enums.has(name)).map(constantsOf),
    `export const STATUS_NAMES = ${JSON.stringify(statuses)} as const;`,
    ...usedMessages.map(interfaceOf),
  ],
  "fields.ts": [
    KINDS.map((kind, at) => `export const ${kind} = ${at + 1};`).join(""),
    `/** The fields in the order of their numbers, from 1. Brackets mean "repeated". */
    export interface Table { [name: string]: number | Table | [number | Table] | null }`,
    `export const FIELDS: Record<string, Table> = {TabFrame: ${tableOf("TabFrame")}, RelayFrame: ${tableOf("RelayFrame")}};`,
    "export const NONE = new Uint8Array();",
    `export const BLANKS: Record<string, () => Record<string, unknown>> = {${Object.entries(FREQUENT).map(blankOf)}};`,
  ],
};
for (const [name, parts] of Object.entries(files)) {
  const file = new URL(`src/wire/${name}`, import.meta.url);
  const head =
    "/* Generated from proto/baton/v1/relay.proto by web/wire.mjs. Don't edit. */";
  const source = await format([head, ...parts].join("\n\n"), {
    parser: "typescript",
  });
  if (!process.argv.includes("--check")) {
    writeFileSync(file, source);
  } else if (readFileSync(file, "utf8") != source) {
    console.error(`${name} is out of date: run node web/wire.mjs`);
    process.exitCode = 1;
  }
}
