/** A node as a child process, with options that need not have a flag. Its data directory outlives it, so it can start again. */

import { fileURLToPath } from "node:url";
import { readOptions } from "../../../node/base/options.ts";
import { type NodeOptions, nodeOptions } from "../../../node/options/node-options.ts";
import { PikaProcess } from "./pika-process.ts";

const MAIN = fileURLToPath(new URL("./node-main.ts", import.meta.url));
const READY = /^ready (\d+)\n/m;

export class NodeProcess {
  readonly #options: NodeOptions;
  #process: PikaProcess | undefined;
  port = 0;

  constructor(options: Partial<NodeOptions>) {
    const defaults = readOptions(nodeOptions, []);
    this.#options = { ...defaults, host: "127.0.0.1", port: 0, httpPort: 0, logLevel: "warn", ...options };
  }

  /** Resolves when it serves. @throws Error with its output, if it does not. */
  async start(): Promise<void> {
    const node = new PikaProcess([JSON.stringify(this.#options)], { program: [process.execPath, MAIN] });
    this.#process = node;
    await node.says(READY, 120_000);
    this.port = Number(READY.exec(node.output)?.[1]);
  }

  /** Resolves when the process has exited. */
  async end(signal: "SIGKILL" | "SIGTERM"): Promise<void> {
    await this.#process?.stop(signal);
  }
}
