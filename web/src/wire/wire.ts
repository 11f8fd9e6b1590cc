/* The messages between a device and a relay, with the field names of
 * proto/baton/v1/relay.proto. */
import { decode, encode, tables } from "./codec.js";

export interface Capability {
  key: number;
  value: number;
}
export interface TabOpen {
  tab: number;
  name: string;
  capabilities: Capability[];
  observer: boolean;
  session: number;
  secret: Uint8Array;
  idle?: boolean;
  late?: boolean;
  idle_device?: boolean;
  idle_group?: boolean;
  features?: string[];
  slot?: string;
}
/** A place in a cluster's log. */
export interface Cursor {
  stream?: Uint8Array;
  revision: number;
}
export interface Kept extends Cursor {
  gap?: boolean;
}
/** The fields that a message has both when it's sent and when it arrives. */
interface Envelope {
  data: Uint8Array;
  id?: number;
  kind?: string;
  correlation_id?: Uint8Array;
  /** Numbers of 64 bits, as varints. */
  request?: Uint8Array;
  answers?: Uint8Array;
  failed?: number;
  /** In a Delivery: it's an early copy. */
  keep?: boolean;
  writer?: number;
  sequence?: number;
}
export interface TabLeave {
  tab?: number;
  frozen: boolean;
  state?: Uint8Array;
}
export interface TabResign {
  tab?: number;
  level: number;
  epoch: number;
  to_device?: string;
  reason?: string;
  state?: Uint8Array;
}
export interface TabSend extends Envelope {
  /**
   * Only for the host: no earlier message of the tab is open
   * (messages/line.ts).
   */
  first?: boolean;
  /** Only for the host: even its own tabs get it through the relay. */
  far?: boolean;
  /** Only for the tab: `data` is encrypted already. */
  sealed?: boolean;
  tab?: number;
  target: number;
  device?: string;
  name?: string;
  level?: number;
  epoch?: number;
  urgency?: number;
  after?: number;
}
/** One operation, with an id if it needs an answer. */
export interface TabFrame {
  id?: number;
  hello?: {
    version: number;
    features?: number;
    token: string;
    device: string;
    tabs: TabOpen[];
    stream?: Uint8Array;
    revision: number;
    kept?: Cursor;
    user?: string;
    writer?: number;
  };
  echo?: { seq: number; tabs: number[] };
  open?: TabOpen;
  update?: {
    tab?: number;
    capabilities?: Capability[];
    set_activity?: boolean;
    activity?: string;
    activity_seen?: boolean;
    set_observer?: boolean;
    observer?: boolean;
    set_late?: boolean;
    late?: boolean;
    set_idle?: boolean;
    idle_device?: boolean;
    idle_group?: boolean;
    set_features?: boolean;
    features?: string[];
    state?: Uint8Array;
  };
  leave?: TabLeave;
  ready?: { tab?: number; level: number; offer: number; accept: boolean };
  yielded?: { tab?: number; level: number; epoch: number; state?: Uint8Array };
  resign?: TabResign;
  send?: TabSend;
  claim?: { tab?: number; key: string; ttl_ms: number };
  token?: { token: string };
  mark?: Mark;
  /**
   * An operation whose table is in a part: its field's number in TabFrame, and
   * its encoded message. The host adds `tab` as that message's field 1.
   */
  part?: { tab?: number; field: number; data: Uint8Array };
}

export interface DeviceView {
  device: string;
  mask: number;
  presence: number;
  tab: string;
  session: number;
  epoch: number;
  tabs: number;
  activity: string;
  capabilities: Capability[];
  features?: string[];
}
export interface GroupLeader {
  device: string;
  tab: string;
  session: number;
  epoch: number;
  backup_device: string;
}
export interface View {
  stream?: Uint8Array;
  revision: number;
  whole: boolean;
  recovered: boolean;
  devices: DeviceView[];
  leader?: GroupLeader;
}
export interface Delivery extends Envelope {
  tabs: number[];
  device: string;
  tab: string;
  session: number;
  level: number;
  epoch: number;
  revision?: number;
  recovered?: boolean;
  to_tab?: string;
  /** Set by the tab: why `data` didn't decrypt. */
  unreadable?: string;
}
export interface Grant {
  tab: number;
  level: number;
  epoch: number;
  right_ms: number;
  echoes: number;
  state: Uint8Array;
  idle?: boolean;
}
export interface Revoke {
  tab: number;
  level: number;
  epoch: number;
  deadline_ms: number;
  reason: string;
}
export interface Offer {
  tab: number;
  level: number;
  offer: number;
  deadline_ms: number;
}
export interface TabState {
  tab: number;
  session: number;
  device_role: number;
  group_role: number;
  resumed: boolean;
  slot?: boolean;
}
export interface Ping {
  seq: number;
  echoes: number;
  right_ms: number;
  next_ms: number;
  rtt_ms?: number;
}
export interface Mark {
  waiting_bytes?: number;
}
export interface Welcome {
  /** enum Feature; 0: one of the first relays. */
  features?: number;
  namespace: string;
  group: string;
  device: string;
  token_ms: number;
  relay: string;
  /**
   * Bursts may have ten times as many. Older relays send nothing and allow 100.
   */
  messages_per_second?: number;
  message_bytes?: number;
  frame_bytes?: number;
}
/** An answer if `re` isn't 0, else an event. */
export interface RelayFrame {
  re?: number;
  status?: number;
  message?: string;
  retry_ms?: number;
  welcome?: Welcome;
  ping?: Ping;
  state?: TabState;
  offer?: Offer;
  grant?: Grant;
  revoke?: Revoke;
  view?: View;
  delivery?: Delivery;
  claimed?: { won: boolean; device: string };
  go_away?: { window_ms: number; reason: string };
  cluster?: { stale: boolean; age_ms: number };
  kept?: Kept;
  challenge?: { nonce: string };
  mark?: Mark;
  /** With an answer: the encoded frame, for a part that knows its body. */
  raw?: Uint8Array;
}

export const schema = tables(`
capability key value:i
open tab name:s capabilities*capability observer:o session secret:b idle:o late:o idle_device:o idle_group:o features*s slot:s
echo seq tabs*
update tab capabilities*capability set_activity:o activity:s set_observer:o observer:o set_late:o late:o set_idle:o idle_device:o idle_group:o set_features:o features*s state:b activity_seen:o
leave tab frozen:o state:b
ready tab level offer:u accept:o
yielded tab level epoch state:b
resign tab level epoch to_device:s reason:s state:b
send tab target device:s name:s data:b level epoch keep:o id urgency kind:s correlation_id13:b request:r answers:r failed writer sequence after
claim tab key:s ttl_ms
token token:s
cursor stream:r revision
hello version features token:s device:s tabs*open stream:r revision kept10:cursor user:s writer
TabFrame id hello3 echo open update leave ready yielded resign send claim token mark19
welcome features2 namespace:s group:s device:s token_ms relay8:s messages_per_second message_bytes frame_bytes
ping seq echoes right_ms next_ms rtt_ms
mark waiting_bytes
state tab session device_role group_role resumed:o slot:o
offer tab level offer:u
grant tab level epoch right_ms echoes state:b idle:o
revoke tab level epoch deadline_ms reason:s
device device:s mask presence tab:s session epoch tabs activity:s capabilities*capability features*s
leader device:s tab:s session epoch backup_device:s
view stream:r revision whole:o recovered:o devices*device leader
delivery tabs* device:s tab:s session data:b level epoch revision id kind11:s recovered:o correlation_id:b request:r answers:r failed to_tab:s keep20:o writer sequence
kept stream:r revision gap:o
claimed won:o
go_away window_ms
cluster stale:o
challenge nonce:s
RelayFrame re status message:s retry_ms welcome6 ping state offer grant revoke view delivery claimed go_away cluster kept20 challenge24 mark
`);

export function toBytes(frame: TabFrame): Uint8Array<ArrayBuffer> {
  const { id, part } = frame;
  return part
    ? encode(tables(`TabFrame id part${part.field}:b`), "TabFrame", {
        id,
        // Encoded messages merge when joined, and a leave has `tab` as field 1.
        part: [...encode(schema, "leave", { tab: part.tab }), ...part.data],
      })
    : encode(schema, "TabFrame", frame);
}
export const fromBytes = (data: Uint8Array): RelayFrame =>
  decode(schema, "RelayFrame", data) as RelayFrame;

/* The used values of enum Status (types.proto). */
export const UNKNOWN = 3;
export const NOT_FOUND = 4;
export const EXPIRED = 5;
export const STALE_EPOCH = 6;
export const CONFLICT = 7;
export const NOT_ALLOWED = 8;
export const INVALID = 9;
export const LIMIT = 10;
export const BUSY = 13;
export const UNSUPPORTED = 14;
export const UNAVAILABLE = 15;
/* Values of enum CloseCode. From 4100 on: try once more with a new token. From
 * 4200 on: give up. */
export const CLOSE_BUSY = 4003;
export const CLOSE_REPLACED = 4005;
export const CLOSE_TOKENS = 4100;
export const TOKEN_REFUSED = 4101;
export const CLOSE_FINAL = 4200;
export const CLOSE_FORBIDDEN = 4201;
export const CLOSE_FORGOTTEN = 4205;
export const CLOSE_REMOVED = 4206;
export const CLOSE_ROOMS = 4207;
/** Not from the relay: the host has no connection now, so keep the request. */
export const AWAY = -1;
/** The same, but the request was sent and may have taken effect. */
export const LOST = -2;

export const DEVICE = 1;
export const GROUP = 2;

/* The used values of enum Target. */
export const TO_TAB = 1;
export const TO_DEVICE = 2;
export const TO_LEADER = 3;
export const TO_ALL = 5;
export const TO_BACKEND = 6;
export const TO_USER = 7;

/* The used values of enum Failure. */
export const THREW = 1;
export const NO_HANDLER = 2;

/* The used bits of enum Feature, and all that this library knows. */
export const KEPT = 8;
export const REQUESTS = 16;
export const IDLE_SCOPES = 32;
export const SLOTS = 128;
export const WRITERS = 256;
export const ROOMS = 1024;
export const KNOWN_FEATURES = 5119;
