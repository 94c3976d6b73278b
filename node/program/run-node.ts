/**
 * Runs a node until it is asked to stop: what `pika node` does. A node whose id was retired sets its data aside and
 * joins as a new one, since a retired id is never a member again. So does one whose data are damaged, where its managers
 * find all of them elsewhere; else it goes on with what can be read. Every other fault ends it with its error, and whoever
 * supervises it starts it again.
 * A stop has a limit: a full disk that does not let the database open would hold it up until there is room.
 */

import { delay, SystemClock } from "../base/clock.ts";
import { codeOf, messageOf, OperatingError } from "../base/errors.ts";
import type { DamagedFile } from "../base/level-files/checksum.ts";
import { createLogger, type Logger } from "../base/log.ts";
import { Metrics } from "../base/metrics.ts";
import { AdminHttp } from "../base/network/admin-http.ts";
import { setAsideRetired } from "../engine/data-directory.ts";
import { createNode } from "../node.ts";
import type { NodeOptions } from "../options/node-options.ts";
import { DAMAGE_FOUND } from "../storage/damage-watch.ts";
import { CrashCheck } from "./crash-check.ts";
import { askToBeReplaced, isDataFault } from "./replace-data.ts";

/** A pod is killed 60 s after it was asked to stop. */
const STOP_LIMIT_MS = 45_000;
/** Found by the look at the files: the node itself has not met it, and may go on. */
const UNREADABLE = "FileUnreadable";
const DAMAGE_TEXT = "a database file cannot be read completely: the disk is failing, or the file is damaged";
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
 * @throws OperatingError when it cannot start or must not go on; `NotStopped` where it does not come to its end: the
 * process is to be ended as it is then, which loses nothing that was acknowledged.
 */
export async function runNode(options: NodeOptions, deps: RunDeps): Promise<void> {
  /** Whether the data are known to be damaged and kept all the same. */
  let keepsDamaged = false;
  while (!deps.signal.aborted) {
    const check: CrashCheck | undefined = keepsDamaged ? undefined : CrashCheck.afterCrash(options.dataDir, clock);
    const found: DamagedFile | undefined =
      check && (await whileAlive(options, "the database's files to be read", () => check.look(deps.signal)));
    if (found !== undefined) {
      if (await replaceDamaged(options, unreadable(found), { signal: deps.signal, check })) continue;
      keepsDamaged = true;
    }
    const reason = await runOnce(options, { ...deps, keepsDamaged }, keepsDamaged ? undefined : check);
    if (reason === undefined) return;
    const isFound = codeOf(reason) === UNREADABLE || codeOf(reason) === DAMAGE_FOUND;
    if (codeOf(reason) === "NodeRetired") setAside(options, reason);
    else if (!isFound && !isDataFault(reason)) throw reason;
    else if (await replaceDamaged(options, reason, { signal: deps.signal, check })) continue;
    else if (!isFound) throw reason;
    keepsDamaged = isFound;
  }
}

/** One life of the node; answers what ended it, undefined for an order. */
async function runOnce(
  options: NodeOptions,
  deps: RunDeps & { readonly keepsDamaged: boolean },
  check: CrashCheck | undefined,
): Promise<unknown> {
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
  const checked = check?.readRest(stopping.signal).then((found) => {
    if (found === undefined) return;
    // Alone it has no other copy: it serves what can be read.
    if (options.managers.length > 0) ended.resolve(unreadable(found));
    else loggerOf(options).error({ file: found.path, reason: found.reason }, DAMAGE_TEXT);
  });
  const reason = await Promise.race([started.then(() => ended.promise), ended.promise]);
  // A read of a failing disk may never end.
  const stopped = started
    .catch(() => undefined)
    .then(() => node.stop())
    .then(() => checked);
  await withinLimit(stopped, deps.stopLimitMs ?? STOP_LIMIT_MS).catch((error: unknown) => {
    if (codeOf(error) === "NotStopped") loggerOf(options).error({}, messageOf(error));
    // With damaged data it may not be able to flush: what ended it counts.
    else if (isDataFault(reason) || codeOf(reason) === DAMAGE_FOUND) return;
    throw error;
  });
  if (reason === undefined) CrashCheck.forget(options.dataDir);
  return reason;
}

function unreadable(found: DamagedFile): OperatingError {
  return new OperatingError(UNREADABLE, `${DAMAGE_TEXT}: ${found.path}: ${found.reason}`, { data: { ...found } });
}

/** Whether other copies take over: then the data were set aside, and the node joins as a new one. */
async function replaceDamaged(
  options: NodeOptions,
  reason: unknown,
  { signal, check }: { readonly signal: AbortSignal; readonly check: CrashCheck | undefined },
): Promise<boolean> {
  const logger = loggerOf(options);
  logger.error({ error: reason }, "this node's data are damaged");
  const asking = { clock, logger, signal, damage: messageOf(reason), wasRefused: check?.wasRefused === true };
  const ask = () => askToBeReplaced(options, asking).catch(messageOf);
  const refusal = await whileAlive(options, "the managers to replace its damaged data", ask);
  if (refusal === undefined) {
    setAside(options, reason);
    return true;
  }
  check?.noteRefused();
  logger.error({ refusal }, "no other node can replace the damaged data, so the data directory is left unchanged");
  return false;
}

/** Answers probes while the node itself is not there: else whoever supervises the process would end it. */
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
  // Where the port is taken the node says so when it starts.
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
  // It reports the files that go.
  CrashCheck.forget(options.dataDir);
  const aside = setAsideRetired(options.dataDir);
  loggerOf(options).warn(
    { reason: messageOf(reason), aside },
    "this node's data were quarantined: it joins as a new node",
  );
}
