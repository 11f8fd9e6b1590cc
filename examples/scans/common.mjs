import { connect } from "@baton/client";

import { openDatabase } from "./database.mjs";

const { BATON_URL, BATON_TOKEN: token } = process.env;
const database = openDatabase();

export const device = process.argv[2];
export const baton = await connect(BATON_URL, { token, device });
export const pool = baton.state("pool");

/** Calls a function of queue.sql under a term. Each slot has its own epochs. */
export async function call(name, { slot = "scheduler", epoch }, ...more) {
  const values = [slot, epoch, ...more];
  const sql = `SELECT * FROM ${name}(${values.map((_, at) => `$${at + 1}`)})`;
  return (await database.rows(sql, ...values))[0];
}
