/**
 * Starts and stops a test cluster for interactive use.
 *
 *   node kube.ts up      starts a cluster in the background unless one is running, and prints how to reach it
 *   node kube.ts down    stops the cluster, and removes the leftovers of crashed clusters
 *   node kube.ts serve   runs the cluster; this is the background process that `up` spawns
 */

import { spawn } from "node:child_process";
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { cacheFolder } from "../support/conda.ts";
import { say } from "../support/say.ts";
import { waitFor } from "../support/wait-for.ts";
import { Cluster, removeLeftClusters } from "./cluster/cluster.ts";
import { listLacks } from "./cluster/needs.ts";
import { startTimeOf } from "./cluster/sealed-tree.ts";
import { IMAGES } from "./images/layout.ts";
import { programPath } from "./tool-cache.ts";

const START_TIMEOUT_MS = 180_000;
const STOP_TIMEOUT_MS = 30_000;

const note = join(cacheFolder(), "cluster.json");
const log = join(cacheFolder(), "cluster.log");

interface Running {
  readonly pid: number;
  readonly startedAt: string | undefined;
  readonly kubeconfig: string;
}

function findRunning(): Running | undefined {
  if (!existsSync(note)) return undefined;
  const running = JSON.parse(readFileSync(note, "utf8")) as Running;
  return startTimeOf(running.pid) === running.startedAt ? running : undefined;
}

async function up(): Promise<void> {
  const lacks = listLacks();
  if (lacks.length > 0) throw new Error(`the test cluster cannot run here: ${lacks.join(", ")}`);
  if (!findRunning()) {
    mkdirSync(cacheFolder(), { recursive: true });
    rmSync(note, { force: true });
    const out = openSync(log, "w");
    const server = spawn(process.execPath, [import.meta.filename, "serve"], {
      detached: true,
      stdio: ["ignore", out, out],
    });
    closeSync(out);
    await waitFor(() => findRunning() !== undefined || server.exitCode !== null, { timeoutMs: START_TIMEOUT_MS });
    server.unref();
  }
  const running = findRunning();
  if (!running) throw new Error(`it did not start: ${readFileSync(log, "utf8").slice(-2000)}`);
  const clients = ["kubectl", "helm"].map((program) => dirname(programPath(program)));
  say(`export KUBECONFIG=${running.kubeconfig}\nexport PATH=${clients.join(":")}:$PATH`);
  // The test cluster cannot pull the chart's default images, so the printed command names the locally built ones.
  const [repository, tag] = IMAGES.program.split(":");
  const values = `image.repository=${repository},image.tag=${tag},etcdImage=${IMAGES.etcd}`;
  say(`# helm install pika-operator charts/pika-operator -n pika-system --create-namespace --wait --set ${values}`);
}

async function serve(): Promise<void> {
  const cluster = new Cluster({ images: ["program", "etcd"] });
  const end = async (): Promise<void> => {
    await cluster.stop();
    process.exit(0);
  };
  for (const signal of ["SIGTERM", "SIGINT"] as const) process.once(signal, () => void end());
  try {
    await cluster.start();
  } catch (error) {
    await cluster.stop();
    throw error;
  }
  const running: Running = {
    pid: process.pid,
    startedAt: startTimeOf(process.pid),
    kubeconfig: cluster.kubeconfig,
  };
  writeFileSync(note, JSON.stringify(running));
}

async function down(): Promise<void> {
  const running = findRunning();
  if (running) {
    process.kill(running.pid, "SIGTERM");
    await waitFor(() => startTimeOf(running.pid) === undefined, { timeoutMs: STOP_TIMEOUT_MS });
  }
  rmSync(note, { force: true });
  for (const name of await removeLeftClusters()) say(`removed what ${name} left`);
}

const verbs: Readonly<Record<string, () => Promise<void>>> = { up, down, serve };
const verb = verbs[process.argv[2] ?? ""];
if (!verb) throw new Error("say up or down");
// The timers of `SystemClock` do not keep Node running. Without this interval, `down` would exit while it waits.
const hold = setInterval(() => undefined, 60_000);
await verb().finally(() => clearInterval(hold));
