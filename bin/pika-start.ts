/**
 * Where the program starts: it hears SIGTERM and SIGINT from the first moment on, and only then loads the rest, which takes
 * a while. As process 1 of a container a signal without a listener is dropped by the kernel: a pod that was to end while
 * its program was being loaded would run on until the grace period is over. The only file that touches the environment.
 */

import { constants } from "node:os";
import { measurePlace } from "../node/base/process/place.ts";
import { settingsForSmallMemory } from "./small-memory.ts";

// This comes before the listeners, since a signal that they had taken would be forgotten by the new start. The pid stays.
const small = settingsForSmallMemory({ flags: process.execArgv, environment: process.env }, measurePlace().memoryBytes);
if (small) {
  process.execve?.(process.execPath, [process.execPath, ...small.flags, ...process.argv.slice(1)], small.environment);
}

const stopping = new AbortController();
for (const signal of ["SIGINT", "SIGTERM"] as const) {
  const reason = { code: "Stopped", exitCode: 128 + constants.signals[signal] };
  process.on(signal, () => stopping.abort(Object.assign(new Error(`stopped by ${signal}`), reason)));
}
const { runProgram } = await import("./pika.ts");
await runProgram(stopping.signal, process.env);
