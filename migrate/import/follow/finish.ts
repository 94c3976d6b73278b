/** `pika import finish`: asks the running import to end, and prints what it reports. */

import { createInterface } from "node:readline";
import { OperatingError } from "../../../node/base/errors.ts";
import type { FinishOptions } from "../../../operator/cli/import-verb.ts";
import type { ImportDeps } from "../../../operator/redis/patience.ts";
import { connectToImport, FINISH_REQUEST, replySchema } from "./control-socket.ts";
import { DEFAULT_STATE_FILE, readState } from "./follow-state.ts";

/** `finish` gives up after this long without a message. A running import sends its status every second. */
const SILENCE_MS = 30_000;

/**
 * Asks the running import to finish, and waits for its result. Returns whether the target has all of the source's data.
 * @throws OperatingError if no import is running, or if it could not finish, for example because the source still takes writes.
 */
export async function finishImport(options: FinishOptions, { clock, output, signal }: ImportDeps): Promise<boolean> {
  const { stateFile = DEFAULT_STATE_FILE } = options;
  const socket = await connectToImport(stateFile);
  if (socket === undefined) throw new OperatingError("NoImport", describeAbsence(stateFile));
  const lines = createInterface({ input: socket, signal });
  let failure = "the import ended before it had finished: see its output";
  const watch = () =>
    clock.after(SILENCE_MS, () => {
      failure = `the import has not answered for ${SILENCE_MS / 1000} s`;
      lines.close();
    });
  let silence = watch();
  // Ignore connection errors here. A broken connection ends the loop below, which then reports that the import has ended.
  lines.on("error", () => {});
  socket.on("error", () => {}).write(FINISH_REQUEST);
  try {
    for await (const line of lines) {
      silence.cancel();
      silence = watch();
      const reply = replySchema.parse(JSON.parse(line));
      if (reply.kind === "finished") return reply.isComplete;
      if (reply.kind !== "failed") output[reply.kind](reply.text);
      else failure = reply.text;
    }
  } catch (error) {
    if (socket.errored === null) throw error;
  } finally {
    silence.cancel();
    socket.destroy();
    output.status("");
  }
  signal.throwIfAborted();
  throw new OperatingError("NotFinished", failure);
}

function describeAbsence(stateFile: string): string {
  const state = readState(stateFile);
  if (state?.isFinished) return `the import of ${stateFile} (${state.job}) has already finished`;
  const remedy =
    state === undefined
      ? "run finish where pika import --follow runs, with the same --state-file"
      : "it has stopped, so run the same pika import --follow again";
  return `no import is running with ${stateFile}: ${remedy}`;
}
