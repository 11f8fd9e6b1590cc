/* Finds the receivers of a message, after relay/hub/messages/hub_delivery.c. */
import type { Connection } from "./connection.js";
import type { RelayFrame, TabSend } from "./frames.js";
import type { RelayTab } from "./tabs.js";

/* The fields that TabSend and Delivery have in common. */
const PASSED_ON =
  "data id urgency kind correlation_id request answers failed writer sequence role".split(
    " ",
  );

export interface Message {
  send: TabSend;
  from: { device: string; tab: string; session?: number };
}

export const isKept = ({ keep, request, answers, target }: TabSend): boolean =>
  keep && !request && !answers && target != "TARGET_LEADER";

export function isForDevice(
  { send, from }: Message,
  { device, user }: Connection,
): boolean {
  if (send.target == "TARGET_USER") {
    return send.device == user;
  }
  return send.target == "TARGET_ALL" || (send.device || from.device) == device;
}

function isForTab(message: Message, tab: RelayTab): boolean {
  const { send, from } = message;
  const { connection, open } = tab;
  if (send.role) {
    const { holder } = connection.group
      .slot(`${send.role}/0`, send.device)
      .baton("LEVEL_DEVICE");
    return (
      holder?.device == connection.device && holder.tab.open.name == open.name
    );
  }
  if (send.target == "TARGET_LEADER") {
    const level = send.device ? "LEVEL_DEVICE" : "LEVEL_GROUP";
    return (
      connection.group.election.baton(level, send.device).holder?.tab == tab
    );
  }
  const onSendersDevice = connection.device == from.device;
  if (
    !isForDevice(message, connection) ||
    (onSendersDevice && send.had.includes(open.name))
  ) {
    return false;
  }
  return send.target == "TARGET_TAB"
    ? open.name == send.name
    : !onSendersDevice || open.name != from.tab;
}

export const receiversAt = (
  connection: Connection,
  message: Message,
): RelayTab[] => connection.tabs.pages.filter((tab) => isForTab(message, tab));

export function deliveryOf(
  { send, from }: Message,
  receivers: RelayTab[],
  kept?: object,
): RelayFrame {
  const delivery: RelayFrame = {
    tabs: receivers.map(({ open }) => open.tab),
    per_device: !!send.role && !!send.device,
    ...from,
  };
  PASSED_ON.forEach((name) => (delivery[name] = Reflect.get(send, name)));
  if (kept) {
    Object.assign(delivery, kept, { target: send.target, to_tab: send.name });
  }
  return { delivery };
}

/** Sends a message to the tabs that have a session now, and returns the answer. */
export function sendDirect(
  { group }: Connection,
  message: Message,
): RelayFrame {
  group.direct.push(message.send);
  let reached = message.send.target == "TARGET_ALL";
  for (const connection of group.connections) {
    const receivers = receiversAt(connection, message).filter(
      ({ session }) => session,
    );
    if (receivers.length) {
      reached = true;
      connection.send(deliveryOf(message, receivers));
    }
  }
  return reached
    ? {}
    : { status: "NOT_FOUND", message: "no recipient is connected" };
}
