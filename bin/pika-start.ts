/**
 * The entry point of `pika`, and the only file that reads the environment.
 * It installs the SIGTERM and SIGINT handlers before it loads the other modules, which takes a while.
 * The kernel drops a signal to a container's PID 1 if that process has no handler.
 * Without early handlers, a pod that is deleted during loading would run until the end of its grace period.
 */

import { constants } from "node:os";
import { measurePlace } from "../node/base/process/place.ts";
import { settingsForSmallMemory } from "./small-memory.ts";

// With little memory, re-execute this process with smaller memory settings. The pid stays the same.
// Do this before installing the signal handlers, because execve would lose a signal that a handler had already caught.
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
