// Plain calls of a client that is generated from openapi.json. They must
// compile under --strict without a cast; tests/api_checks.py checks that.
import createClient from "openapi-fetch";

import type { components, paths } from "../../build/openapi/api.js";

const relay = createClient<paths>();
const user = "alice";

export async function lead(): Promise<number | undefined> {
  const opened = await relay.POST("/v1/sessions", {
    body: { op: "open", user },
  });
  if (opened.error) throw new Error(opened.error.message);
  const { session, seen } = opened.data;
  const renewed = await relay.POST("/v1/sessions", {
    body: { op: "renew", session, seen, wait_ms: 1000 },
  });
  await relay.POST("/v1/sessions", { body: { op: "close", session } });
  return renewed.data?.leads ? renewed.data.epoch : undefined;
}

export async function leader(): Promise<string | undefined> {
  const { data } = await relay.POST("/v1/leader", { body: { user } });
  return data?.holder?.device;
}

export async function epochs(users: string[]): Promise<number[] | undefined> {
  const { data } = await relay.POST("/v1/leader", { body: { users } });
  return data?.leaders?.map((one) => one.epoch);
}

export async function verify(epoch: number): Promise<boolean | undefined> {
  const { data } = await relay.POST("/v1/verify", { body: { user, epoch } });
  return data?.valid;
}

export async function increment(key: string): Promise<number | undefined> {
  const old = await relay.POST("/v1/state", { body: { op: "get", user, key } });
  const value = Number(old.data?.value ?? 0) + 1;
  const { data } = await relay.POST("/v1/state", {
    body: { op: "set", user, key, value, if_revision: old.data?.revision },
  });
  return data?.revision;
}

export async function send(): Promise<boolean | undefined> {
  const { data } = await relay.POST("/v1/send", { body: { user, data: 1 } });
  return data?.repeated;
}

export async function request(): Promise<unknown> {
  const { data } = await relay.POST("/v1/send", {
    body: { user, data: { page: 1 }, to: "leader", wait_ms: 1000 },
  });
  return data?.data;
}

export function epochOf(event: components["schemas"]["Event"]): number {
  return event.type === "leader" ? event.epoch : 0;
}

// A type that has decayed to `unknown` or `any` would accept these mistakes.
export async function mistakes(): Promise<unknown> {
  // @ts-expect-error: no such urgency
  await relay.POST("/v1/send", { body: { user, data: 1, urgency: "now" } });
  // @ts-expect-error: the key is missing
  await relay.POST("/v1/state", { body: { op: "set", user, value: 1 } });
  // @ts-expect-error: a handle is a string
  await relay.POST("/v1/sessions", { body: { op: "renew", session: 7 } });
  const { data } = await relay.POST("/v1/leader", { body: { user } });
  // @ts-expect-error: no such field
  return data?.owner;
}
