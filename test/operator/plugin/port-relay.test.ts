import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { PassThrough } from "node:stream";
import { afterEach, expect, test } from "vitest";
import { SystemClock } from "../../../node/base/clock.ts";
import type { CallOptions, KubectlEnd, RunningKubectl } from "../../../operator/plugin/kubectl.ts";
import { LOOPBACK, PortRelay } from "../../../operator/plugin/port-relay.ts";
import { waitFor } from "../../support/wait-for.ts";

let relay: PortRelay;
afterEach(() => relay.close());

/**
 * Opens a relay to fake pods. Each pod replies with its name, except that `silent` never replies and forwarding to `down` fails.
 */
async function open(pods: readonly string[]) {
  const running = new Map<string, RunningKubectl>();
  const start = (args: readonly string[], { signal }: CallOptions = {}): RunningKubectl => {
    const pod = args[2]?.slice("pod/".length) ?? "";
    const { promise: ended, resolve } = Promise.withResolvers<KubectlEnd>();
    const stdout = new PassThrough();
    const server = createServer((socket) =>
      socket.on("error", () => {}).on("data", () => pod !== "silent" && socket.write(pod)),
    );
    const kill = (): void => {
      server.close();
      running.delete(pod);
      resolve({ exitCode: 1, stderr: "error: pod is not running" });
    };
    signal?.addEventListener("abort", kill);
    running.set(pod, { stdout, ended, kill });
    if (pod === "down") kill();
    else
      server.listen(0, LOOPBACK, () =>
        stdout.write(`Forwarding from ${LOOPBACK}:${(server.address() as AddressInfo).port} -> 1\n`),
      );
    return { stdout, ended, kill };
  };
  relay = new PortRelay({ listPods: async () => pods, port: 1 }, { kubectl: { start }, clock: new SystemClock() });
  const port = await relay.listen();
  const ask = async (): Promise<string> => {
    const socket = connect(port, LOOPBACK);
    socket.write("?");
    return String(await once(socket, "data").finally(() => socket.end()));
  };
  return { running, port, ask };
}

test("the relay's port survives a dead port-forward, and a pod that is down is skipped", async () => {
  const { running, ask } = await open(["down", "up"]);
  expect(await Promise.all([ask(), ask()])).toEqual(["up", "up"]);
  running.get("up")?.kill();
  expect(await ask()).toBe("up");
  relay.close();
  expect([...running.keys()]).toEqual([]);
});

test("if a client disconnects without getting an answer, the relay switches its port-forward to another pod", async () => {
  const { running, port, ask } = await open(["silent", "up"]);
  await relay.open();
  const socket = connect(port, LOOPBACK).end("?");
  await waitFor(() => !running.has("silent"));
  socket.destroy();
  expect(await ask()).toBe("up");
});

test("opening the relay fails with kubectl's error if no port-forward works", async () => {
  await open(["down"]);
  await expect(relay.open()).rejects.toThrow("kubectl port-forward down: pod is not running");
});
