/* The user's devices: adds up the relay's views and converts them for the
 * API. */
import { canonicalName } from "../lead/names.js";
import { describe } from "../tab/capabilities.js";
import type { Device } from "../types.js";
import { decodeActivity } from "../wire/activity.js";
import {
  PRESENCE_OFFLINE,
  type DeviceView,
  type GroupLeader,
  type RoleView,
  type View,
} from "../wire/wire.js";

export interface Group {
  devices: Record<string, DeviceView>;
  leader?: GroupLeader;
  /** The roles that have a holder. */
  roles?: RoleView[];
  /** The last view has shown these as offline, so the next one removes them. */
  offline?: string[];
}

const PRESENCE = " active away frozen offline".split(" ");

/* The fields for each bit of a view's mask, by enum DeviceField. */
const FIELDS = [
  ["presence"],
  ["tab", "session", "epoch"],
  ["tabs"],
  ["activity"],
  ["capabilities", "features"],
];

/** Empty for a role of the user or room. */
const ownerOf = (role: RoleView) => (role.per_device ? role.device : "");

/** Roles by their device and canonical name, which several may share. */
type RoleIndex = Map<string, RoleView[]>;

/* A Group travels between tabs of different releases, so it can't hold its index. */
const indexes = new WeakMap<RoleView[], RoleIndex>();

const keyOf = (name: string, device: string) =>
  `${device}/${canonicalName(name)}`;

function addRoles(index: RoleIndex, roles: RoleView[]): RoleIndex {
  for (const role of roles) {
    const key = keyOf(role.name, ownerOf(role));
    const others = index.get(key)?.filter(({ name }) => name != role.name);
    const held = [...(others ?? []), ...(role.epoch ? [role] : [])];
    if (held.length) {
      index.set(key, held);
    } else {
      index.delete(key);
    }
  }
  return index;
}

function indexOf(roles: RoleView[] = []): RoleIndex {
  const index = indexes.get(roles) ?? addRoles(new Map(), roles);
  indexes.set(roles, index);
  return index;
}

/** With `device`: that device's role. */
export const findRole = (
  roles: RoleView[] | undefined,
  name: string,
  device = "",
): RoleView | undefined => indexOf(roles).get(keyOf(name, device))?.[0];

/** True if the view lists all roles, and not only the changed ones. */
export const hasAllRoles = (view: View): boolean =>
  view.whole || view.roles_whole;

function mergeRoles(before: RoleView[] = [], view: View): RoleView[] {
  const kept = hasAllRoles(view) ? [] : before;
  if (!view.roles.length) {
    return kept;
  }
  const index = addRoles(indexOf(kept), view.roles);
  const roles = [...index.values()].flat();
  indexes.delete(kept);
  indexes.set(roles, index);
  return roles;
}

function rolesOf({ roles = [] }: Group, device: string): Pick<Device, "roles"> {
  const own = roles.filter((role) => ownerOf(role) == device);
  return own.length ? { roles: own.map(({ name }) => name).sort() } : {};
}

/** Takes time only for the devices in the view, and replaces their objects. */
export function merge(group: Group, view: View): void {
  const { whole, devices: views, leader } = view;
  const devices = whole ? {} : group.devices;
  group.offline?.forEach((device) => delete devices[device]);
  for (const { device, mask, ...fields } of views) {
    const known = { ...devices[device], device, mask };
    devices[device] = known;
    FIELDS.forEach((names, bit) => {
      if (mask & (1 << bit)) {
        for (const name of names as ["presence"]) {
          known[name] = fields[name];
        }
      }
    });
  }
  group.devices = devices;
  group.leader = leader ?? (whole ? undefined : group.leader);
  group.roles = mergeRoles(group.roles, view);
  group.offline = views
    .map(({ device }) => device)
    .filter((device) => devices[device].presence == PRESENCE_OFFLINE);
}

/**
 * Returns the session of the tab that leads `device`. Without `device`: of the
 * user's leader tab, if that's on device `own`.
 */
export const leaderSession = (
  { devices, leader }: Group,
  own: string,
  device?: string,
): number | undefined =>
  device
    ? devices[device]?.session
    : leader?.device == own
      ? leader.session
      : 0;

const activities = new WeakMap<DeviceView, unknown>();

/** A room has many activities, and a view changes few. */
function activityOf(view: DeviceView): unknown {
  if (!activities.has(view)) {
    activities.set(view, decodeActivity(view.activity));
  }
  return activities.get(view);
}

export const devicesOf = (group: Group): Device[] =>
  Object.values(group.devices).map((view) => ({
    device: view.device,
    presence: (PRESENCE[view.presence] || "active") as "active",
    // A view of an offline device has only its presence.
    tab: view.tab || "",
    epoch: view.epoch || 0,
    tabs: view.tabs || 0,
    activity: activityOf(view) as string, // or the app's own type
    features: view.features ?? [],
    capabilities: describe(view.capabilities ?? []),
    ...rolesOf(group, view.device),
  }));
