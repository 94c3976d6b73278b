/**
 * The daemon that owns the shared control plane (shared-control-plane.ts). Tests start it automatically.
 * It starts the control plane, sends each client the path of the kubeconfig, and exits after `LINGER_MS` without clients.
 */

import { createServer, type Socket } from "node:net";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import { ControlPlane } from "./control-plane.ts";
import { DAEMON_ADDRESS, type DaemonMessage } from "./shared-control-plane.ts";

/** How long the daemon stays up without clients, so that the next test file can reuse the control plane. */
const LINGER_MS = 10_000;

const clock = new SystemClock();
const holders = new Set<Socket>();
let lastHeldAtMs = clock.monotonicMs();
const plane = new ControlPlane({ hasControllers: true });
let ready: Promise<void> | undefined;

const server = createServer((socket) => {
  holders.add(socket);
  socket.on("error", () => undefined);
  socket.on("data", () => undefined);
  socket.once("close", () => {
    holders.delete(socket);
    lastHeldAtMs = clock.monotonicMs();
  });
  const say = (message: DaemonMessage): boolean => socket.write(`${JSON.stringify(message)}\n`);
  ready?.then(
    () => say({ kubeconfig: plane.kubeconfig }),
    (error: unknown) => say({ failure: messageOf(error) }),
  );
});
// Listening fails if another daemon already has the address. That daemon will serve the clients.
server.once("error", () => process.exit(0));
server.listen(DAEMON_ADDRESS, () => {
  ready = plane.start();
  process.stdout.on("error", () => undefined);
  process.stdout.write("listening\n");
  void keep();
});
for (const signal of ["SIGTERM", "SIGINT"] as const) process.once(signal, () => void end());

async function keep(): Promise<void> {
  // If the control plane cannot start, waiting clients get the error before this process exits.
  await ready?.catch(() => undefined);
  while (holders.size > 0 || clock.monotonicMs() - lastHeldAtMs < LINGER_MS) await delay(clock, 500);
  await end();
}

async function end(): Promise<void> {
  server.close();
  await plane.stop();
  process.exit(0);
}
