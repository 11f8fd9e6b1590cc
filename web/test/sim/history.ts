/* Everything that the app did and saw in a run. The rules judge it. */
import type { Target, Term } from "./api.js";
import type { Client } from "./client.js";
import type { LocalClient } from "./local-client.js";
import type { Page } from "./page.js";
import type { Role, RoleRequest, RoleTerm } from "./role.js";

export interface Call {
  page: Page;
  /** The function, and the whole call for people. */
  name: string;
  text: string;
  at: number;
  /** Infinity while it's pending. */
  endedAt: number;
  outcome: "pending" | "resolved" | "rejected";
  result?: unknown;
  /** The error's. */
  status?: string;
  maybeDone?: boolean;
}

/** A call with a value that no other call of the run has. */
export interface Operation {
  client: Client;
  call: Call;
  value: string;
  /** Rises with each operation. */
  serial: number;
}

export interface Write extends Operation {
  key: string;
  /** When a later saved() gave true; else Infinity. */
  savedAt: number;
  /** A released library had it in storage at the upgrade. */
  inherited?: boolean;
}

export interface Send extends Operation {
  to: Target;
  kept: boolean;
  /** Its kind, if it has the option `latest`. */
  latest?: string;
}

export interface TermRecord {
  client: Client | LocalClient;
  scope: string;
  term: Term;
  /** The end of its right, as of its page's last pause. */
  rightUntil: number;
}

export interface Failure {
  /** The rule, a colon, and the way in which it broke. */
  kind: string;
  details: string;
}

export class History {
  readonly pages: Page[] = [];
  readonly clients: Client[] = [];
  readonly calls: Call[] = [];
  readonly writes: Write[] = [];
  /** Calls of update() that add their value to the end of one key. */
  readonly appends: Write[] = [];
  readonly sends: Send[] = [];
  readonly activities: Operation[] = [];
  readonly terms: TermRecord[] = [];
  readonly localClients: LocalClient[] = [];
  readonly roles: Role[] = [];
  readonly roleTerms: RoleTerm[] = [];
  readonly roleRequests: RoleRequest[] = [];
  readonly signOuts: Call[] = [];
  /** Roles that stayed vacant, and whose app was told why. */
  readonly reportedVacancies = new Set<Role>();
  /** Roles that stayed vacant during the longer lease of a paused tab's claim. */
  readonly waitsForClaims = new Set<Role>();
  /** Terms whose state was lost, because their tab crashed just after their end. */
  readonly crashedHandOffs = new Set<RoleTerm>();
  /** The serials of messages with `latest` that were sent and shown twice. */
  readonly repeatedLatest = new Set<number>();
  /** Writes that passed a later one, whose app was told. */
  readonly reportedReorderings = new Set<Write>();
  readonly failures: Failure[] = [];
  operations = 0;

  /** Keeps the first failure of each kind. */
  fail(kind: string, details: string): void {
    if (!this.failures.some((known) => known.kind == kind)) {
      this.failures.push({ kind, details });
    }
  }
}

export const seconds = (ms: number): string => `${(ms / 1000).toFixed(3)} s`;

export const describe = ({ page, text, at }: Call): string =>
  `${text} of ${page.tab.name} at ${seconds(at)}`;
