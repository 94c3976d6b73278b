/** Runs `pika import --follow` and `pika import finish` in the test's process. */

import { join } from "node:path";
import { onTestFinished } from "vitest";
import { finishImport } from "../../../migrate/import/follow/finish.ts";
import { runFollow } from "../../../migrate/import/follow/run-follow.ts";
import { SystemClock } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import type { FollowOptions } from "../../../operator/cli/import-verb.ts";
import type { GivenEnd } from "../../../operator/redis/address.ts";
import { makeFolder } from "../temporary-folder.ts";
import { waitFor } from "../wait-for.ts";
import { startProxy, startTable, type TestEnd } from "./import-bench.ts";

export function newStateFile(): string {
  return join(makeFolder(), "state.json");
}

/** Starts a table whose `url` points to a proxy that makes PIKA LOGS fail, as it does for a user who may not run it. */
export async function startTableWithoutLogs(): Promise<TestEnd> {
  const table = await startTable();
  return {
    ...table,
    url: await startProxy(table, (command) => (command[1] === "LOGS" ? ["PIKA", "UNKNOWN"] : command)),
  };
}

export function createDeps() {
  const lines: string[] = [];
  const stopping = new AbortController();
  const output = { line: (text: string) => void lines.push(text), status: () => {} };
  const stop = () => stopping.abort(new Error("stopped"));
  onTestFinished(stop);
  return { lines, stop, deps: { clock: new SystemClock(), output, random: () => 0, signal: stopping.signal } };
}

/**
 * Starts `pika import --follow`. `result` resolves to whether everything was copied, or to the message of the error thrown.
 * `copied` waits for the end of the first full pass.
 */
export function follow(source: GivenEnd, target: GivenEnd, more: Partial<FollowOptions> & { stateFile: string }) {
  const { lines, stop, deps } = createDeps();
  const options = { source, target, deletesExtra: false, patienceSeconds: 20, ...more };
  const result = runFollow(options, deps).catch(messageOf);
  const copied = async () => {
    const isDone = () => lines.some((line) => line.startsWith("full pass 1 done"));
    await Promise.race([waitFor(isDone, { what: "the pass" }), result]);
    if (!isDone()) throw new Error(`the import has ended: ${await result}`);
  };
  return { lines, stop, result, copied };
}

export async function finish(stateFile: string): Promise<{ result: boolean | string; lines: string[] }> {
  const { lines, deps } = createDeps();
  return { result: await finishImport({ stateFile }, deps).catch(messageOf), lines };
}

/** Calls `write` in a loop for as long as `work` runs. */
export async function whileWriting<Result>(
  write: () => Promise<unknown>,
  work: () => Promise<Result>,
): Promise<Result> {
  let isWriting = true;
  const writing = (async () => {
    while (isWriting) await write();
  })();
  try {
    return await work();
  } finally {
    isWriting = false;
    await writing;
  }
}
