/* Converts a message between the API and the protocol. */
import { toJson } from "../arguments.js";
import { hex, parseJson, randomBytes, toUtf8 } from "../bytes.js";
import type { Envelope } from "../host/protocol.js";
import { failure, oneOf } from "../errors.js";
import { checkRoleName, isRoleName, poolOf, slotOf } from "../lead/names.js";
import type { Message, AnyTerm, Scope, SendOptions, Target } from "../types.js";
import { copyBytes, isBinary, isBlob } from "../values.js";
import {
  LEVEL_DEVICE,
  LEVEL_GROUP,
  INVALID,
  LIMIT,
  STALE_EPOCH,
  type Delivery,
} from "../wire/wire.js";

/* Names by enum Target and enum Urgency. */
const TARGETS = " tab device leader backup all backend user".split(" ");
const URGENCIES = ["normal", "urgent", "bulk"];
const DATA_BYTES = 65_536;

const SCOPES: Scope[] = ["device", "user"];

const isObject = (value: unknown): boolean => Object(value) === value;

/**
 * The library's own objects that name a tab are targets, too: a Message, Device
 * or Leader, a Snapshot, and a client.
 */
const isWhole = (to: object): boolean =>
  "tab" in to &&
  ("send" in to || (!("user" in to) && ("epoch" in to || "session" in to)));

/** The named role that a target addresses, if any. A tab's name goes first. */
export const roleOf = (to: Target): string | undefined =>
  typeof to == "object" && !to.tab && isRoleName(to.role) ? to.role : undefined;

/** Throws for a target that would reach other tabs than its caller means. */
export function checkTarget(to: Target): void {
  if (!to || typeof to != "object") {
    const hint = isRoleName(to) ? `, or { role: "${to}" }` : "";
    oneOf(["leader", "backup", "all", "device", "backend"], "target", to, hint);
    return;
  }
  const { device, tab, role } = to;
  for (const name of isWhole(to) ? [] : Object.keys(to)) {
    oneOf(["device", "tab", "role"], "field of a target", name);
  }
  if (role != undefined && role != "leader" && role != "backup") {
    checkRoleName(role);
    if (tab && !isWhole(to)) {
      throw failure(INVALID, "a target has a tab or a named role, not both");
    }
  }
  if (!(device || tab || role) || [device, tab].some(isObject)) {
    const text = "a target needs the name of a device or tab, or a role";
    throw failure(INVALID, text);
  }
}

/** All tabs of a room's member. */
export interface UserTarget {
  user: string;
}

export const isUserTarget = (to: unknown): to is UserTarget =>
  isObject(to) &&
  `${Object.keys(to as object)}` == "user" &&
  typeof (to as UserTarget).user == "string" &&
  !!(to as UserTarget).user;

/** `device` is the user's name for the target "user". */
function addressOf(to: Target | UserTarget) {
  if (typeof to == "string") {
    return { target: to };
  }
  if (isUserTarget(to)) {
    return { target: "user", device: to.user };
  }
  const { device, tab, role } = to;
  if (isRoleName(role)) {
    return { target: tab ? "tab" : "leader", device, tab, role: roleOf(to) };
  }
  return { target: role ?? (tab ? "tab" : "device"), device, tab };
}

/** True if the target is the sender's own device, or one of its tabs by name. */
export function isWithin(to: Target, own: string): boolean {
  const { target, device } = addressOf(to);
  return (target == "device" || target == "tab") && (device || own) == own;
}

/** A message's content. `bytes` is empty for a Blob, which its sender must read. */
export interface Payload {
  bytes: Uint8Array;
  /** Marks bytes, so that their receiver doesn't read them as JSON. */
  kind: "bytes" | "";
}

/** `owner` is for warnings. */
export function payloadOf(
  owner: object,
  name: "data" | "answer",
  data: unknown,
): Payload {
  const kind = isBinary(data) ? "bytes" : "";
  let bytes: Uint8Array = new Uint8Array();
  if (!kind) {
    // A handler may return a value by accident, such as that of map.set().
    bytes = toUtf8(toJson(owner, name, data, name == "answer"));
  } else if (!isBlob(data)) {
    bytes = copyBytes(data);
  }
  const size = isBlob(data) ? data.size : bytes.length;
  if (size > DATA_BYTES) {
    throw failure(
      LIMIT,
      `a message has up to ${DATA_BYTES} bytes, this one ${size}: send where to find it`,
    );
  }
  return { bytes, kind };
}

/** The fields by which a relay checks the term. */
function fenceOf(term?: AnyTerm): Partial<Envelope> {
  // With the option `local`, the same function also runs in the cluster's terms.
  if (!term || (term.local && term.epoch < 0)) {
    return {};
  }
  if (term.local) {
    const text = `the cluster can't check the term of "${term.scope}", which this device has elected: send without it`;
    throw failure(INVALID, text);
  }
  const { epoch, scope } = term;
  const term_slot = slotOf(term);
  if (term_slot && !epoch) {
    throw failure(STALE_EPOCH, "the term hasn't begun: await term.ready()");
  }
  return term_slot
    ? { epoch, term_slot }
    : { epoch, level: scope == "device" ? LEVEL_DEVICE : LEVEL_GROUP };
}

export const SEND_OPTIONS = "term keep urgency kind latest";

/** Messages with the same result replace each other, unless it's undefined. */
export function latestOf(
  to: Target | UserTarget,
  { latest, keep, kind = "", urgency = "normal" }: SendOptions,
): string | undefined {
  if (latest && latest !== true) {
    throw failure(
      INVALID,
      "`latest` must be true or false: use `kind` for a name",
    );
  }
  if (latest && keep) {
    const text = "a message with `latest` can't be kept: use state() for that";
    throw failure(INVALID, text);
  }
  return latest ? JSON.stringify([addressOf(to), kind, urgency]) : undefined;
}

export function envelopeOf(
  to: Target | UserTarget,
  payload: Payload,
  options: SendOptions,
): Envelope {
  const { term, keep, urgency = "normal", kind } = options;
  const latest = latestOf(to, options);
  const { target, device, tab, role } = addressOf(to);
  oneOf(URGENCIES, "level of urgency", urgency);
  const correlation_id = randomBytes(16);
  return {
    target: TARGETS.indexOf(target),
    device,
    name: tab,
    data: payload.bytes,
    role,
    ...fenceOf(term),
    latest,
    keep:
      !latest &&
      !/leader|backup|backend/.test(target) &&
      (keep ?? (to == "all" || !!device)),
    id: correlation_id.reduce((id, byte) => (id % 2 ** 45) * 256 + byte, 0),
    urgency: URGENCIES.indexOf(urgency),
    kind: kind || (to == "backend" ? payload.kind : kind),
    correlation_id,
  };
}

/** For errors. */
export const senderOf = ({ device, tab }: Delivery): string =>
  device ? `${device}/${tab}` : "the backend";

/** One getter for all messages: a literal's own would make each a slow object. */
const DATA = {
  enumerable: true,
  configurable: true,
  get(this: Message) {
    return parseJson(this.bytes);
  },
};

export function messageOf(delivery: Delivery): Message {
  const { kind = "", recovered = false, device, tab, epoch } = delivery;
  const { correlation_id, level, term_slot, data: bytes } = delivery;
  const role = term_slot && poolOf(term_slot);
  const message = {
    id: hex(correlation_id),
    kind,
    recovered,
    device,
    tab,
    scope: level ? SCOPES[level - 1] : undefined,
    epoch,
    bytes,
  } as Message;
  if (role) {
    message.scope = message.role = role as Scope;
  }
  return Object.defineProperty(message, "data", DATA);
}
