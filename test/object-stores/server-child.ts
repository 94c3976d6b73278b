/** A third-party server as a child process. It ends with the test's process, and its output explains a failed start. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { rm } from "node:fs/promises";
import { waitFor } from "../support/wait-for.ts";

const START_LIMIT_MS = 60_000;
const MAX_LOG_LENGTH = 4000;

interface ServerOptions {
  readonly command: readonly [program: string, ...args: string[]];
  /** The server's working directory, which is removed when the server stops. */
  readonly directory: string;
  /** The server inherits no other variables. */
  readonly env: Readonly<Record<string, string>>;
  readonly stopSignal: NodeJS.Signals;
  /** Polled until it returns neither false nor an error. */
  readonly probe: () => unknown;
}

/** Starts the server, and resolves to the function that stops it. @throws Error with its output if it does not get ready. */
export async function startServerChild(options: ServerOptions): Promise<() => Promise<void>> {
  const [program, ...args] = options.command;
  const child = spawn(program, args, { cwd: options.directory, env: options.env, stdio: ["ignore", "pipe", "pipe"] });
  let log = "";
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (chunk) => {
      log = (log + chunk).slice(-MAX_LOG_LENGTH);
    });
  }
  const kill = () => child.kill(options.stopSignal);
  process.once("exit", kill);
  const hasExited = () => child.exitCode !== null || child.signalCode !== null;
  const stop = async () => {
    process.off("exit", kill);
    if (!hasExited()) await Promise.all([once(child, "exit"), kill()]);
    await rm(options.directory, { recursive: true, force: true });
  };
  try {
    await waitFor(() => hasExited() || options.probe(), { what: program, timeoutMs: START_LIMIT_MS });
    if (hasExited()) throw new Error(`it exited with ${child.exitCode ?? child.signalCode}`);
  } catch (cause) {
    await stop();
    throw new Error(`${program} did not start:\n${log}`, { cause });
  }
  return stop;
}
