// An app with typed events. package.test.mjs compiles it with the installed package.
import { attach } from "@baton/socket.io";
import { connect } from "@baton/socket.io/client";
import { Server } from "socket.io";
import { io as dial, type Socket } from "socket.io-client";

interface Up {
  rang(epoch: number): void;
}
interface Down {
  ring(id: number): void;
}

const io = new Server<Up, Down, object, { user: string }>();
const options = { relay: "ws://127.0.0.1:7401", secret: "" };
const baton = attach(io, { ...options, user: (socket) => socket.data.user });
io.on("connection", (socket) => socket.use(baton.fence(socket, "rang")));
baton.toLeader("alice").emit("ring", 1);
// @ts-expect-error: the event takes a number
baton.toLeader("alice").emit("ring", "1");
// @ts-expect-error: sockets have no such data
attach(io.of("/chat"), { ...options, user: (socket) => socket.data.name });

const socket: Socket<Down, Up> = dial();
const client = await connect(socket);
client.lead("user", (term) => socket.emit("rang", term.epoch));
client.lead("ring", (term) => socket.emit("rang", term.epoch));
baton.toLeader("alice", { role: "ring" }).emit("ring", 1);
// @ts-expect-error: there is no such scope
io.on("connection", (socket) => baton.leads(socket, "tab"));
