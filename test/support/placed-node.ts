/** A node started by the launcher, as a user starts it, in a place with limits: what the shell sets before holds for it. */

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { PIKA } from "./local-cluster.ts";
import { waitFor } from "./wait-for.ts";

const OWN_PORTS = ["--port", "0", "--peer-port", "0", "--http-port", "0"];

export interface PlacedNodeOptions {
  /** Shell commands before the start, such as `ulimit -n 200`. */
  readonly setup?: string;
  /** What stands before the verb, in place of the launcher. */
  readonly program?: readonly string[];
  readonly flags?: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
}

export class PlacedNode {
  /** All that it logged. */
  log = "";
  port = 0;
  httpPort = 0;
  readonly #child: ChildProcess;
  readonly #directory: string;

  private constructor({ setup = ":", program = [PIKA], flags = [], environment = {} }: PlacedNodeOptions) {
    this.#directory = mkdtempSync(join(tmpdir(), "placed-node-"));
    const args = ["node", "--host", "127.0.0.1", ...OWN_PORTS, "--data-dir", this.#directory, ...flags];
    this.#child = spawn("sh", ["-c", `${setup}; exec "$0" "$@"`, ...program, ...args], {
      stdio: ["ignore", "ignore", "pipe"],
      env: { ...process.env, ...environment },
    });
    this.#child.stderr?.on("data", (chunk: Buffer) => {
      this.log += chunk;
    });
  }

  /** @throws Error with what it logged where it does not become ready. */
  static async start(options: PlacedNodeOptions = {}): Promise<PlacedNode> {
    const node = new PlacedNode(options);
    try {
      await waitFor(() => node.log.includes('"node ready"') || node.hasEnded, { what: "the node to be ready" });
      if (node.hasEnded) throw new Error(`the node ended: ${node.log.slice(-2000)}`);
    } catch (error) {
      await node.stop();
      throw error;
    }
    const ready = /"port":(\d+),"httpPort":(\d+)/.exec(node.log);
    node.port = Number(ready?.[1]);
    node.httpPort = Number(ready?.[2]);
    return node;
  }

  get pid(): number {
    return this.#child.pid as number;
  }

  get hasEnded(): boolean {
    return this.#child.exitCode !== null || this.#child.signalCode !== null;
  }

  /** A size of /proc/PID/status, in bytes: VmHWM, RssAnon … */
  memory(name: string): number {
    const status = readFileSync(`/proc/${this.pid}/status`, "utf8");
    return 1024 * Number(new RegExp(`^${name}:\\s+(\\d+) kB`, "m").exec(status)?.[1]);
  }

  signal(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Ends it at once and removes its data. */
  async stop(): Promise<void> {
    if (!this.hasEnded) {
      const gone = once(this.#child, "exit");
      this.#child.kill("SIGKILL");
      await gone;
    }
    rmSync(this.#directory, { recursive: true, force: true });
  }
}
