/**
 * The program's entry point, and the only file that reads the environment. It installs the SIGTERM and SIGINT handlers before it
 * loads the rest, which takes a while. The kernel drops a signal for a container's PID 1 that has no handler, so a pod deleted
 * during loading would otherwise run until the end of its grace period.
 */

import { constants } from "node:os";
import { measurePlace } from "../node/base/process/place.ts";
import { settingsForSmallMemory } from "./small-memory.ts";

// Re-execute before installing the signal handlers, because a signal that they had caught would be lost by execve. The pid stays.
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
