/* The user's devices: adds up the relay's views and converts them for the
 * API. */
import { isSameName } from "../lead/names.js";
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

/** With `device`: that device's role. */
export const findRole = (roles: RoleView[] = [], name: string, device = "") =>
  roles.find((role) => isSameName(role.name, name) && ownerOf(role) == device);

function mergeRoles(before: RoleView[] = [], view: View): RoleView[] {
  const all = [
    ...(view.whole || view.roles_whole ? [] : before),
    ...view.roles,
  ];
  const newest = new Map(
    all.map((one) => [`${ownerOf(one)}/${one.name}`, one]),
  );
  return [...newest.values()].filter(({ epoch }) => epoch);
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
