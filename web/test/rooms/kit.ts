/* Rooms for the relay in memory: each membership is a line of a second relay. */
import {
  FEATURE_ROOMS,
  FEATURE_STATE,
  type TabRoom,
} from "../../src/wire/wire.js";
import { Line, Relay, type Incoming } from "../kit.js";
import { Cluster } from "../state/cluster.js";

export const deviceOf = (user: string, digit = "a"): string =>
  `${user}@${digit.repeat(16)}`;
export const OWN = deviceOf("alice");

export class Rooms extends Relay {
  readonly cluster = new Cluster();
  /** The code and reason with which it refuses each join. */
  refusal?: [number, string];
  readonly #numbered = new Map<number, Line>();

  constructor(outer: Relay) {
    super();
    outer.features |= FEATURE_ROOMS;
    outer.on = (line, { room }) => !!room && (this.#take(line, room), true);
    this.welcomes = false;
    this.on = (line, frame) => this.#answer(line, frame);
  }

  #take(outer: Line, { number, join, frame, leave }: Required<TabRoom>): void {
    const say = (room: object) => outer.say({ room: { ...room, number } });
    if (join) {
      const line = new Line(this, join);
      line.onmessage = ({ data }: { data: ArrayBuffer }) =>
        say({ frame: new Uint8Array(data) });
      line.onclose = ({ code, reason }: { code: number; reason: string }) => {
        line.onclose = null; // a relay refuses a join only once
        say({ closed: code, reason });
      };
      this.#numbered.set(number, line);
    }
    const line = this.#numbered.get(number)!;
    if (frame.length) {
      line.send(frame.slice().buffer);
    }
    if (leave) {
      line.close();
    }
  }

  #answer(line: Line, frame: Incoming): boolean {
    const { hello } = frame;
    if (hello && this.refusal) {
      line.end(...this.refusal);
      return true;
    }
    if (hello) {
      line.say({
        welcome: {
          features: 511 | FEATURE_STATE | FEATURE_ROOMS,
          namespace: "acme",
          group: `baton-room:${line.url}`,
          device: OWN,
          token_ms: 0,
          relay: "r1",
        },
      });
    }
    return this.cluster.serve(line, frame, OWN);
  }
}
