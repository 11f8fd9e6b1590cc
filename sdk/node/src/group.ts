import type { Fields } from "./wire.js";

/** Stands for a room where a method takes a user's name. */
export class Room {
  constructor(readonly name: string) {}
}

/** A user's name, or a room. */
export type Group = string | Room;

export const fieldOf = (group: Group): { user?: string; room?: string } =>
  group instanceof Room ? { room: group.name } : { user: group };

/** Names a group or its role in an error's message. */
export const describeScope = ({ user, room, role }: Fields): string =>
  (role ? `the role ${role} of ` : "") + (user ?? room);
