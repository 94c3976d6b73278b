/**
 * One control plane that many test files share. If KUBECONFIG is set, that cluster is used instead and nothing is started.
 *
 * A daemon (daemon.ts) owns the control plane.
 * Each test holds a connection to the daemon's abstract Unix socket, and the daemon exits shortly after the last one closes.
 * A crashed test therefore releases the control plane too, and leaves no lock file behind.
 */

import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { canRun, sayNotRun } from "../../support/not-run.ts";
import { waitFor } from "../../support/wait-for.ts";
import { ETCD, KUBERNETES, missingCommands, missingPrograms } from "../tool-cache.ts";

export interface SharedCluster {
  /** The path of a kubeconfig with administrator permissions. */
  readonly kubeconfig: string;
  /** Releases the control plane, which stops once no test holds it. */
  release(): void;
}

/** The line of JSON that the daemon sends to each new client. Exactly one of the fields is set. */
export interface DaemonMessage {
  readonly kubeconfig?: string;
  readonly failure?: string;
}

const START_TIMEOUT_MS = 60_000;

/**
 * The daemon's socket address, unique for each user and checkout.
 * The leading zero byte makes it an abstract socket, which disappears with its process.
 */
export const DAEMON_ADDRESS = `\0pika-control-plane-${process.getuid?.()}-${createHash("sha256")
  .update(`${import.meta.dirname}:${KUBERNETES.version}:${ETCD.version}`)
  .digest("hex")
  .slice(0, 16)}`;

/** Whether an API server is available or can be started. If not, reports the missing programs, and throws under CI=true. */
export function hasControlPlane(): boolean {
  if (process.env.KUBECONFIG) return true;
  const built = ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"];
  const missing = [...missingPrograms(built), ...missingCommands(["openssl", "setpriv"])];
  const reason = process.platform === "linux" ? missing.join(", ") : "Linux";
  const advice = reason && `no ${reason}: set KUBECONFIG, or run make test-tools (needs Go and micromamba)`;
  return canRun("tests on a real Kubernetes API server", advice);
}

/**
 * Whether a test may start a control plane of its own.
 * If KUBECONFIG is set, reports the test as not run and returns false, even under CI=true.
 */
export function hasOwnControlPlane(what: string): boolean {
  const why = "it needs a control plane of its own, and KUBECONFIG names another";
  return process.env.KUBECONFIG ? sayNotRun(what, why) : hasControlPlane();
}

/** Acquires the shared control plane. Starts it if it is not running, which takes about 3 s. */
export async function shareControlPlane(): Promise<SharedCluster> {
  const given = process.env.KUBECONFIG;
  if (given) return { kubeconfig: given, release: () => undefined };
  return await waitFor(hold, { timeoutMs: START_TIMEOUT_MS, what: "the shared control plane" });
}

async function hold(): Promise<SharedCluster | undefined> {
  const socket = await reach();
  if (socket === undefined) {
    await startDaemon();
    return undefined;
  }
  let said = "";
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    said += chunk;
    if (said.endsWith("\n")) break;
  }
  if (!said.endsWith("\n")) return undefined;
  const { kubeconfig, failure } = JSON.parse(said) as DaemonMessage;
  if (kubeconfig === undefined) throw new Error(failure);
  // The socket must not keep the test process alive, or crash it if the daemon is killed.
  socket.on("error", () => undefined);
  socket.unref();
  return { kubeconfig, release: () => socket.destroy() };
}

function reach(): Promise<Socket | undefined> {
  return new Promise((resolve) => {
    const socket = connect(DAEMON_ADDRESS);
    socket.once("connect", () => resolve(socket));
    socket.once("error", () => resolve(undefined));
  });
}

/** Spawns the daemon. Resolves once it listens, or once it has exited because another daemon is already listening. */
async function startDaemon(): Promise<void> {
  const daemon = spawn(process.execPath, [join(import.meta.dirname, "daemon.ts")], {
    detached: true,
    stdio: ["ignore", "pipe", "ignore"],
    cwd: "/",
  });
  await Promise.race([once(daemon.stdout, "data"), once(daemon, "exit")]);
  daemon.stdout.destroy();
  daemon.unref();
}
