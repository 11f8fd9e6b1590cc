/* Generated from proto/baton/v1/relay.proto by web/wire.mjs. Don't edit. */

/* enum Level */
export const LEVEL_NONE = 0;
export const LEVEL_DEVICE = 1;
export const LEVEL_GROUP = 2;

/* enum Target */
export const TARGET_NONE = 0;
export const TARGET_TAB = 1;
export const TARGET_DEVICE = 2;
export const TARGET_LEADER = 3;
export const TARGET_BACKUP = 4;
export const TARGET_ALL = 5;
export const TARGET_BACKEND = 6;
export const TARGET_USER = 7;

/* enum Urgency */
export const URGENCY_NORMAL = 0;
export const URGENCY_URGENT = 1;
export const URGENCY_BULK = 2;

/* enum Failure */
export const FAILURE_NONE = 0;
export const FAILURE_ERROR = 1;
export const FAILURE_NO_HANDLER = 2;
export const FAILURE_UNDELIVERED = 3;

/* enum CapabilityKey */
export const CAPABILITY_NONE = 0;
export const BATTERY = 1;
export const CHARGING = 2;
export const KIND = 3;
export const NETWORK = 4;
export const RTT_MS = 5;
export const VISIBLE = 6;
export const CORES = 7;
export const MEMORY_MB = 8;
export const PRIORITY = 9;
export const IDLE_DEVICE = 10;
export const IDLE_GROUP = 11;

/* enum Status */
export const OK = 0;
export const NOT_LEADER = 1;
export const NO_QUORUM = 2;
export const UNKNOWN = 3;
export const NOT_FOUND = 4;
export const EXPIRED = 5;
export const STALE_EPOCH = 6;
export const CONFLICT = 7;
export const NOT_ALLOWED = 8;
export const INVALID = 9;
export const LIMIT = 10;
export const COMPACTED = 11;
export const WINDOW = 12;
export const BUSY = 13;
export const UNSUPPORTED = 14;
export const UNAVAILABLE = 15;

/* enum Refusal */
export const REFUSAL_NONE = 0;
export const REFUSAL_NO_TAB = 1;
export const REFUSAL_BYTES = 2;

/* enum Role */
export const ROLE_NONE = 0;
export const ROLE_OBSERVER = 1;
export const ROLE_CANDIDATE = 2;
export const ROLE_BACKUP = 3;
export const ROLE_LEADER = 4;

/* enum Presence */
export const PRESENCE_NONE = 0;
export const PRESENCE_ACTIVE = 1;
export const PRESENCE_AWAY = 2;
export const PRESENCE_FROZEN = 3;
export const PRESENCE_OFFLINE = 4;

/* enum CloseCode */
export const CLOSE_NONE = 0;
export const CLOSE_SLOW = 4001;
export const CLOSE_SILENT = 4002;
export const CLOSE_BUSY = 4003;
export const CLOSE_RATE = 4004;
export const CLOSE_REPLACED = 4005;
export const CLOSE_DRAINING = 4006;
export const CLOSE_NO_HELLO = 4007;
export const CLOSE_TOKEN = 4101;
export const CLOSE_FORBIDDEN = 4201;
export const CLOSE_PROTOCOL = 4202;
export const CLOSE_VERSION = 4203;
export const CLOSE_LARGE = 4204;
export const CLOSE_FORGOTTEN = 4205;
export const CLOSE_REMOVED = 4206;
export const CLOSE_ROOMS = 4207;

/* enum Feature */
export const FEATURE_NONE = 0;
export const FEATURE_OBSERVER = 1;
export const FEATURE_LATE = 2;
export const FEATURE_STATE = 4;
export const FEATURE_KEPT = 8;
export const FEATURE_REQUESTS = 16;
export const FEATURE_IDLE_SCOPES = 32;
export const FEATURE_APP_FEATURES = 64;
export const FEATURE_SLOTS = 128;
export const FEATURE_WRITERS = 256;
export const FEATURE_BACKEND = 512;
export const FEATURE_ROOMS = 1024;
export const FEATURE_PROOFS = 2048;
export const FEATURE_MARKS = 4096;
export const FEATURE_REFUSALS = 8192;
export const FEATURE_ROLES = 16384;
export const FEATURE_WHY = 32768;

export const STATUS_NAMES = [
  "OK",
  "NOT_LEADER",
  "NO_QUORUM",
  "UNKNOWN",
  "NOT_FOUND",
  "EXPIRED",
  "STALE_EPOCH",
  "CONFLICT",
  "NOT_ALLOWED",
  "INVALID",
  "LIMIT",
  "COMPACTED",
  "WINDOW",
  "BUSY",
  "UNSUPPORTED",
  "UNAVAILABLE",
] as const;

export interface TabFrame {
  id?: number;
  correlation_id?: Uint8Array;
  hello?: TabHello;
  echo?: TabEcho;
  open?: TabOpen;
  update?: TabUpdate;
  leave?: TabLeave;
  ready?: TabReady;
  yielded?: TabYielded;
  resign?: TabResign;
  send?: TabSend;
  claim?: TabClaim;
  token?: TabToken;
  subscribe?: TabSubscribe;
  put?: TabPut;
  history?: TabHistory;
  room?: TabRoom;
  proof?: TabProof;
  mark?: Mark;
}

export interface TabHello {
  version?: number;
  features?: number;
  token?: string;
  device?: string;
  tabs?: TabOpen[];
  stream?: Uint8Array;
  revision?: number;
  resigns?: TabResign[];
  sends?: TabSend[];
  kept?: Cursor;
  user?: string;
  writer?: number;
}

export interface TabEcho {
  seq?: number;
  tabs?: number[];
}

export interface TabOpen {
  tab?: number;
  name?: string;
  capabilities?: Capability[];
  observer?: boolean;
  session?: number;
  secret?: Uint8Array;
  idle?: boolean;
  late?: boolean;
  idle_device?: boolean;
  idle_group?: boolean;
  features?: string[];
  slot?: string;
  is_role?: boolean;
  per_device?: boolean;
  failover_ms?: number;
  failing?: boolean;
}

export interface TabUpdate {
  tab?: number;
  capabilities?: Capability[];
  set_activity?: boolean;
  activity?: string;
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
  activity_seen?: boolean;
  set_failing?: boolean;
  failing?: boolean;
}

export interface TabLeave {
  tab?: number;
  frozen?: boolean;
  state?: Uint8Array;
  crashed?: boolean;
}

export interface TabReady {
  tab?: number;
  level?: number;
  offer?: number;
  accept?: boolean;
}

export interface TabYielded {
  tab?: number;
  level?: number;
  epoch?: number;
  state?: Uint8Array;
}

export interface TabResign {
  tab?: number;
  level?: number;
  epoch?: number;
  to_device?: string;
  reason?: string;
  state?: Uint8Array;
}

export interface TabSend {
  tab?: number;
  target?: number;
  device?: string;
  name?: string;
  data?: Uint8Array;
  level?: number;
  epoch?: number;
  keep?: boolean;
  id?: number;
  urgency?: number;
  kind?: string;
  had?: string[];
  correlation_id?: Uint8Array;
  request?: Uint8Array;
  answers?: Uint8Array;
  failed?: number;
  writer?: number;
  sequence?: number;
  after?: number;
  role?: string;
  term_slot?: string;
}

export interface TabClaim {
  tab?: number;
  key?: string;
  ttl_ms?: number;
}

export interface TabToken {
  token?: string;
}

export interface TabSubscribe {
  tab?: number;
  stream?: Uint8Array;
  revision?: number;
}

export interface TabPut {
  tab?: number;
  key?: string;
  value?: Uint8Array;
  deleted?: boolean;
  id?: number;
  based_on?: number;
  conditional?: boolean;
  ttl_ms?: number;
  epoch?: number;
  leader_only?: boolean;
  writer?: number;
  sequence?: number;
  term_slot?: string;
}

export interface TabHistory {
  tab?: number;
  key?: string;
}

export interface TabRoom {
  number?: number;
  join?: string;
  frame?: Uint8Array;
  leave?: boolean;
}

export interface TabProof {
  key?: Uint8Array;
  signature?: Uint8Array;
}

export interface Mark {
  waiting_bytes: number;
}

export interface Cursor {
  stream?: Uint8Array;
  revision?: number;
}

export interface Capability {
  key: number;
  value: number;
}

export interface RelayFrame {
  re?: number;
  status?: number;
  message?: string;
  retry_ms?: number;
  refusal?: number;
  why?: string;
  welcome?: Welcome;
  ping?: Ping;
  state?: TabState;
  offer?: Offer;
  grant?: Grant;
  revoke?: Revoke;
  view?: View;
  delivery?: Delivery;
  claimed?: Claimed;
  go_away?: GoAway;
  cluster?: Cluster;
  shared?: Shared;
  written?: Written;
  versions?: Versions;
  kept?: Kept;
  sent?: Sent;
  reply?: BackendReply;
  room?: RoomFrame;
  challenge?: Challenge;
  mark?: Mark;
}

export interface Welcome {
  version: number;
  features: number;
  namespace: string;
  group: string;
  device: string;
  token_ms: number;
  silence_ms: number;
  relay: string;
  messages_per_second: number;
  message_bytes: number;
  frame_bytes: number;
  stream?: Uint8Array;
}

export interface Ping {
  seq: number;
  echoes: number;
  right_ms: number;
  next_ms: number;
  rtt_ms: number;
}

export interface TabState {
  tab: number;
  session: number;
  device_role: number;
  group_role: number;
  resumed: boolean;
  slot: boolean;
  has_failover: boolean;
}

export interface Offer {
  tab: number;
  level: number;
  offer: number;
  deadline_ms: number;
}

export interface Grant {
  tab: number;
  level: number;
  epoch: number;
  right_ms: number;
  echoes: number;
  state: Uint8Array;
  idle: boolean;
}

export interface Revoke {
  tab: number;
  level: number;
  epoch: number;
  deadline_ms: number;
  reason: string;
}

export interface View {
  stream?: Uint8Array;
  revision: number;
  whole: boolean;
  recovered: boolean;
  devices: DeviceView[];
  leader?: GroupLeader;
  roles: RoleView[];
  roles_whole: boolean;
}

export interface Delivery {
  tabs: number[];
  device: string;
  tab: string;
  session: number;
  data: Uint8Array;
  level: number;
  epoch: number;
  revision: number;
  id: number;
  urgency: number;
  kind: string;
  recovered: boolean;
  correlation_id: Uint8Array;
  request?: Uint8Array;
  answers?: Uint8Array;
  failed: number;
  to_tab: string;
  target: number;
  backend: boolean;
  keep: boolean;
  writer: number;
  sequence: number;
  role: string;
  per_device: boolean;
  term_slot: string;
}

export interface Claimed {
  won: boolean;
  device: string;
  left_ms: number;
}

export interface GoAway {
  window_ms: number;
  reason: string;
}

export interface Cluster {
  stale: boolean;
  age_ms: number;
}

export interface Shared {
  stream?: Uint8Array;
  revision: number;
  whole: boolean;
  keys: KeyState[];
  prune: boolean;
  live: number[];
  first: boolean;
  since: number;
  wall_ms: number;
}

export interface Written {
  revision: number;
}

export interface Versions {
  versions: KeyState[];
  more: boolean;
}

export interface Kept {
  stream?: Uint8Array;
  revision: number;
  gap: boolean;
  current: boolean;
}

export interface Sent {
  revision: number;
}

export interface BackendReply {
  http_status: number;
  data: Uint8Array;
  content_type: string;
}

export interface RoomFrame {
  number: number;
  frame: Uint8Array;
  closed: number;
  reason: string;
}

export interface Challenge {
  nonce: string;
  token_hash: string;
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
  features: string[];
}

export interface GroupLeader {
  device: string;
  tab: string;
  session: number;
  epoch: number;
  backup_device: string;
}

export interface RoleView {
  name: string;
  device: string;
  tab: string;
  epoch: number;
  is_role: boolean;
  per_device: boolean;
}

export interface KeyState {
  key: string;
  revision: number;
  value: Uint8Array;
  deleted: boolean;
  writer: string;
  based_on: number;
  id: number;
  ttl_ms: number;
  leader_only: boolean;
  wall_ms: number;
  expired: boolean;
}
