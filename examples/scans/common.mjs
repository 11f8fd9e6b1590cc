import { connect } from "@baton/client";

const { APP_URL, BATON_URL, BATON_TOKEN: token } = process.env;

export const device = process.argv[2];
export const baton = await connect(BATON_URL, { token, device });
export const pool = baton.state("pool");

/** Calls the backend under a term. Each slot has its own epochs. */
export async function call(name, { slot = "scheduler", epoch }, fields) {
  const body = JSON.stringify({ slot, epoch, ...fields });
  const answer = await fetch(`${APP_URL}api/${name}`, { method: "POST", body });
  if (!answer.ok) throw new Error(`${name}: ${await answer.text()}`);
  return answer.json();
}
