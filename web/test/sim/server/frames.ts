/* The fields of relay.proto that the model reads. It passes others on unread. */

export type Uint64 = number | bigint;
export type Level = "LEVEL_DEVICE" | "LEVEL_GROUP";
export type RelayFrame = Record<string, unknown>;

export const FEATURE_ROLES = 16_384;

export const CLOSE = {
  abnormal: 1006,
  silent: 4002,
  busy: 4003,
  replaced: 4005,
  draining: 4006,
  token: 4101,
  forbidden: 4201,
  protocol: 4202,
  removed: 4206,
};

export interface Cursor {
  stream: Uint64;
  revision: number;
}

export interface TabHello extends Cursor {
  token: string;
  device: string;
  user: string;
  features: number;
  tabs: TabOpen[];
  resigns: TabResign[];
  sends: TabSend[];
  kept?: Cursor;
}

interface TabSettings {
  tab: number;
  observer: boolean;
  late: boolean;
  idle_device: boolean;
  idle_group: boolean;
}

export interface TabOpen extends TabSettings {
  name: string;
  session: number;
  secret: Uint8Array;
  idle: boolean;
  slot: string;
  is_role: boolean;
  per_device: boolean;
}

export interface TabUpdate extends TabSettings {
  set_observer: boolean;
  set_late: boolean;
  set_idle: boolean;
  set_activity: boolean;
  activity: string;
  activity_seen: boolean;
}

export interface TabResign {
  tab: number;
  level: Level;
  epoch: number;
  state: Uint8Array;
}

export interface TabLeave {
  tab: number;
  frozen: boolean;
  state: Uint8Array;
}

/** The fields by which the cluster finds repeated and late writes. */
export interface Ordered {
  id: Uint64;
  writer: Uint64;
  sequence: Uint64;
}

export interface TabSend extends Ordered {
  tab: number;
  target: `TARGET_${"TAB" | "DEVICE" | "LEADER" | "ALL" | "USER"}`;
  device: string;
  name: string;
  role: string;
  data: Uint8Array;
  keep: boolean;
  had: string[];
  after: number;
  request: Uint64;
  answers: Uint64;
}

export interface TabPut extends Ordered {
  key: string;
  value: Uint8Array;
  based_on: number;
  conditional: boolean;
}

export interface TabFrame {
  id: number;
  hello?: TabHello;
  echo?: { seq: number; tabs: number[] };
  open?: TabOpen;
  update?: TabUpdate;
  leave?: TabLeave;
  yielded?: TabResign;
  resign?: TabResign;
  send?: TabSend;
  token?: { token: string };
  subscribe?: Cursor;
  put?: TabPut;
  history?: { key: string };
  room?: { number: number; join: string; frame?: TabFrame; leave: boolean };
}
