/**
 * The main loop of `pika node`, which runs a node until it is asked to stop.
 * - If the node's id was retired, it quarantines its data and joins as a new node. A retired id can never rejoin.
 * - If its data are damaged and other nodes have all of them, it does the same. Without such copies, it serves what it can read.
 * - Any other fault ends the process with its error, and the supervisor restarts it.
 *
 * Stopping has a time limit.
 * Otherwise a full disk that keeps the database from opening would block the stop until space is freed.
 */

import { delay, SystemClock } from "../base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../base/errors.ts";
import { createLogger, type Logger } from "../base/log.ts";
import { Metrics } from "../base/metrics.ts";
import { AdminHttp } from "../base/network/admin-http.ts";
import { setAsideRetired } from "../engine/data-directory.ts";
import { createNode } from "../node.ts";
import type { NodeOptions } from "../options/node-options.ts";
import { DAMAGE_FOUND } from "../storage/damage-watch.ts";
import { IDENTITY_GONE } from "../storage/identity-watch.ts";
import { askToBeReplaced, isDataFault } from "./replace-data.ts";

/** The time limit for a shutdown. It stays below the pod's termination grace period of 60 s. */
const STOP_LIMIT_MS = 45_000;
const clock = new SystemClock({ keepsAlive: true });

export interface RunDeps {
  /** Aborts when the process is asked to stop. */
  readonly signal: AbortSignal;
  readonly programVersion: string;
  readonly poolThreads?: number | undefined;
  /** How long the node may take to stop. */
  readonly stopLimitMs?: number;
}

/**
 * @throws OperatingError if the node cannot start or must not continue. The code is `NotStopped` if the shutdown timed out.
 * The caller must then exit the process, which loses no acknowledged write.
 */
export async function runNode(options: NodeOptions, deps: RunDeps): Promise<void> {
  /** Whether the node keeps running on data that is known to be damaged, because it could not be replaced. */
  let keepsDamaged = false;
  while (!deps.signal.aborted) {
    const reason = await runOnce(options, { ...deps, keepsDamaged });
    if (reason === undefined) return;
    const isFound: boolean = codeOf(reason) === DAMAGE_FOUND;
    if (codeOf(reason) === "NodeRetired") setAside(options, reason);
    else if (!isFound && !isDataFault(reason)) throw reason;
    else if (await replaceDamaged(options, reason, deps.signal)) continue;
    else if (!isFound) throw reason;
    keepsDamaged = isFound;
  }
}

/** Starts the node and runs it until it stops. Returns the error that stopped it, or undefined if the stop was requested. */
async function runOnce(options: NodeOptions, deps: RunDeps & { readonly keepsDamaged: boolean }): Promise<unknown> {
  const ended = Promise.withResolvers<unknown>();
  deps.signal.addEventListener("abort", () => ended.resolve(undefined), { once: true });
  const stopping = new AbortController();
  void ended.promise.then(() => stopping.abort());
  const { programVersion, poolThreads, keepsDamaged } = deps;
  const node = createNode(options, {
    programVersion,
    poolThreads,
    keepsDamaged,
    signal: stopping.signal,
    onStop: ended.resolve,
  });
  const started = node.start();
  started.catch(ended.resolve);
  const reason = await Promise.race([started.then(() => ended.promise), ended.promise]);
  const stopped = started.catch(() => undefined).then(() => node.stop());
  await withinLimit(stopped, deps.stopLimitMs ?? STOP_LIMIT_MS).catch((error: unknown) => {
    if (codeOf(error) === "NotStopped") loggerOf(options).error({}, messageOf(error));
    // A node with damaged or deleted data may fail to flush while it stops. Ignore that error, and report its cause instead.
    else if (isDataFault(reason) || codeOf(reason) === DAMAGE_FOUND || codeOf(reason) === IDENTITY_GONE) return;
    throw error;
  });
  return reason;
}

/**
 * Asks the managers to replace this node. Returns true if they agreed.
 * The data are then quarantined, and the node joins as a new one.
 */
async function replaceDamaged(options: NodeOptions, reason: unknown, signal: AbortSignal): Promise<boolean> {
  const logger = loggerOf(options);
  logger.error({ error: reason }, "this node's data are damaged");
  const asking = { clock, logger, signal, damage: messageOf(reason) };
  const ask = () => askToBeReplaced(options, asking).catch(messageOf);
  const refusal = await whileAlive(options, "the managers to replace its damaged data", ask);
  if (refusal === undefined) {
    setAside(options, reason);
    return true;
  }
  logger.error({ refusal }, "no other node can replace the damaged data, so the data directory is left unchanged");
  return false;
}

/** Serves the health probes while `work` runs and no node is running. Otherwise the supervisor would kill the process. */
async function whileAlive<T>(options: NodeOptions, waitingFor: string, work: () => Promise<T>): Promise<T> {
  const http = new AdminHttp(
    { host: options.host, port: options.httpPort },
    {
      log: loggerOf(options),
      metrics: new Metrics(),
      hanging: () => [],
      unready: () => [`waiting for ${waitingFor}`],
    },
  );
  // Ignore a port that is in use. The node reports that when it starts.
  const isListening = await http.start().then(
    () => true,
    () => false,
  );
  try {
    return await work();
  } finally {
    if (isListening) await http.stop();
  }
}

async function withinLimit(stopped: Promise<void>, limitMs: number): Promise<void> {
  const isOver = new AbortController();
  const limit = delay(clock, limitMs, isOver.signal).then(() => {
    throw new OperatingError(
      "NotStopped",
      `the node did not stop within ${limitMs} ms and exits without a clean shutdown`,
    );
  });
  try {
    await Promise.race([stopped, limit]);
  } finally {
    isOver.abort();
  }
}

function loggerOf({ logLevel }: NodeOptions): Logger {
  return createLogger({ level: logLevel, fields: { process: "node" } });
}

function setAside(options: NodeOptions, reason: unknown): void {
  const aside = setAsideRetired(options.dataDir);
  loggerOf(options).warn(
    { reason: messageOf(reason), aside },
    "this node's data were quarantined: it joins as a new node",
  );
}
