import pg from "pg";

/** Connects to the database that has the tables of queue.sql. */
export function openDatabase(connectionString = process.env.DATABASE_URL) {
  const pool = new pg.Pool({ connectionString, query_timeout: 30_000 });
  // The pool replaces a broken connection at the next query.
  pool.on("error", ({ message }) => console.error(`PostgreSQL: ${message}`));
  return {
    rows: async (sql, ...values) => (await pool.query(sql, values)).rows,
    close: () => pool.end(),
  };
}
