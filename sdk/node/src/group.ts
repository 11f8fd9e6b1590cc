import type { Fields } from "./wire.js";

/**
 * A room that several users share. Pass it to a method in place of a user's
 * name.
 */
export class Room {
  constructor(readonly name: string) {}
}

/** The name of a user, lock or election, or a room. */
export type Group = string | Room;

export const fieldOf = (group: Group): { user?: string; room?: string } =>
  group instanceof Room ? { room: group.name } : { user: group };

/** Names a group or its role in an error's message. */
export const describeScope = ({ user, room, role }: Fields): string =>
  (role ? `the role ${role} of ` : "") + (user ?? room);
