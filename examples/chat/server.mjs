// One instance of a chat. All of a user's tabs show a message, and one rings.
import { fileURLToPath } from "node:url";

import { attach } from "@baton/socket.io";
import { createAdapter } from "@socket.io/redis-adapter";
import express from "express";
import { createClient } from "redis";
import { Server } from "socket.io";

const { PORT, REDIS_URL, BATON_URL, BATON_SECRET } = process.env;
const file = (name) => fileURLToPath(import.meta.resolve(name));
const areText = (...values) => values.every((one) => typeof one === "string");

const app = express().use(express.static(file("./public")));
app.use("/base.css", express.static(file("../kit/base.css")));
app.use("/baton.js", express.static(file("@baton/socket.io/client")));

const redis = () =>
  createClient({ url: REDIS_URL }).on("error", console.error).connect();
const adapter = createAdapter(await redis(), await redis());
const io = new Server(app.listen(PORT, "127.0.0.1"), { adapter });

// Stands in for your login: it believes any name.
io.use((socket, next) => {
  socket.data.user = socket.handshake.auth.user;
  next(areText(socket.data.user) ? undefined : new Error("no user"));
});

const baton = attach(io, {
  relay: BATON_URL,
  namespace: "examples",
  secret: BATON_SECRET,
  user: (socket) => socket.data.user,
});

io.on("connection", (socket) => {
  const { user } = socket.data;
  socket.join(`user:${user}`);
  socket.on("chat", (to, text) => {
    if (!areText(to, text)) return;
    const message = { id: crypto.randomUUID(), from: user, to, text };
    io.to([`user:${user}`, `user:${to}`]).emit("chat", message);
    baton.toLeader(to, { role: "ring" }).emit("ring", message);
  });

  // Only the leader can tell the sender that it has rung.
  socket.use(baton.fence(socket, "rang", { role: "ring" }));
  socket.on("rang", (epoch, id, sender) => {
    if (areText(id, sender)) io.to(`user:${sender}`).emit("rang", id);
  });
});
