/**
 * One control plane that many test files share. A daemon process (daemon.ts) owns it and lives while somebody holds a
 * connection to its abstract Unix socket, and a little longer: no lock file can be left behind, and a test that
 * crashes lets go by ending. Where KUBECONFIG is set, that cluster is used instead and nothing is started.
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
  /** The path of a kubeconfig with an administrator's rights. */
  readonly kubeconfig: string;
  /** Lets go of it; it ends when nobody holds it. */
  release(): void;
}

/** What the daemon says to each that connects, as one line of JSON: one of both. */
export interface DaemonMessage {
  readonly kubeconfig?: string;
  readonly failure?: string;
}

const START_TIMEOUT_MS = 60_000;

/** One daemon for a user and a checkout. The leading zero byte makes the name abstract: it goes with its process. */
export const DAEMON_ADDRESS = `\0pika-control-plane-${process.getuid?.()}-${createHash("sha256")
  .update(`${import.meta.dirname}:${KUBERNETES.version}:${ETCD.version}`)
  .digest("hex")
  .slice(0, 16)}`;

/** Whether this machine has, or can run, an API server. Says so where it cannot, and throws there under CI=true. */
export function hasControlPlane(): boolean {
  if (process.env.KUBECONFIG) return true;
  const built = ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"];
  const missing = [...missingPrograms(built), ...missingCommands(["openssl", "setpriv"])];
  const reason = process.platform === "linux" ? missing.join(", ") : "Linux";
  const advice = reason && `no ${reason}: set KUBECONFIG, or run make test-tools (needs Go and micromamba)`;
  return canRun("tests on a real Kubernetes API server", advice);
}

/** Whether tests may start one of their own. Says so where KUBECONFIG was chosen instead, under CI=true too. */
export function hasOwnControlPlane(what: string): boolean {
  const why = "it needs a control plane of its own, and KUBECONFIG names another";
  return process.env.KUBECONFIG ? sayNotRun(what, why) : hasControlPlane();
}

/** Takes the shared control plane, starting it if nobody has (about 3 s). */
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
  // It must not keep the test process alive, nor fail it when the daemon is killed.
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

/** Resolves when the daemon listens, or has ended because another one does. */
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
