/** A limited link from a network namespace to a new one, carried by wire.c. Both end with the process that created them. */

import { type ChildProcessByStdio, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { AT_HIGH_PRIORITY, buildTool, type CommandLine, runTool } from "./tools.ts";

/** Each limit applies to both directions. A figure that is missing is no limit. */
export interface LinkLimits {
  /** Added to a round trip. A path between two hosts has two links, so 1 ms on each puts the hosts 2 ms apart. */
  readonly delayMs?: number;
  readonly megabitsPerSecond?: number;
  readonly lossPercent?: number;
  /** Larger packets vanish without an ICMP message. */
  readonly mtuBytes?: number;
}

/** As the far end saw them, with headers and retransmissions. */
export interface LinkCounts {
  readonly sentBytes: number;
  readonly receivedBytes: number;
}

export interface WireOptions {
  /** Runs a command in the namespace of the near end. The default is this process's namespace. */
  readonly near?: CommandLine;
  /** The far end stays in that namespace too. */
  readonly isLocal?: boolean;
}

/** The name of the device in the new namespace. */
export const FAR_DEVICE = "wire";
/** The kernel passes this many packets at once, which saves CPU. */
const BATCH_PACKETS = 64;

export class Wire {
  readonly #process: ChildProcessByStdio<Writable, Readable, null>;
  readonly #lines: AsyncIterator<string>;
  readonly #ended: Promise<unknown>;
  readonly #device: string;
  readonly #near: CommandLine;

  private constructor(program: string, device: string, { near = ["env"], isLocal }: WireOptions) {
    const words = [program, device, FAR_DEVICE, ...(isLocal ? ["local"] : [])];
    const [command, ...args] = [...near, ...AT_HIGH_PRIORITY, ...words] as const;
    this.#process = spawn(command, args, { stdio: ["pipe", "pipe", "inherit"] });
    // `#readLine` reports a process that has ended.
    this.#process.stdin.on("error", () => undefined);
    this.#lines = createInterface(this.#process.stdout)[Symbol.asyncIterator]();
    this.#ended = once(this.#process, "close");
    this.#device = device;
    this.#near = near;
  }

  /** Both devices are down, and have no address. @param device the name of the near end. */
  static async create(device: string, options: WireOptions): Promise<Wire> {
    const wire = new Wire(await buildTool("wire"), device, options);
    await wire.#readLine();
    return wire;
  }

  /** The process, which is in the new namespace. */
  get pid(): number {
    return this.#process.pid as number;
  }

  /** Runs the command that follows it in the new namespace. */
  get far(): CommandLine {
    return enterNetworkOf(this.pid);
  }

  /** Replaces all limits. */
  async limit({ delayMs = 0, megabitsPerSecond = 0, lossPercent = 0, mtuBytes = 0 }: LinkLimits): Promise<void> {
    // Loss and the MTU must apply to single packets.
    const batch = ["gso_max_segs", `${lossPercent > 0 || mtuBytes > 0 ? 1 : BATCH_PACKETS}`];
    await runTool([...this.#near, "ip", "link", "set", this.#device, ...batch]);
    await runTool([...this.far, "ip", "link", "set", FAR_DEVICE, ...batch]);
    this.#process.stdin.write(`${delayMs} ${megabitsPerSecond} ${lossPercent} ${mtuBytes}\n`);
    await this.#readLine();
  }

  get counts(): LinkCounts {
    const devices = readFileSync(`/proc/${this.pid}/net/dev`, "utf8");
    const fields = devices.split(`${FAR_DEVICE}:`)[1]?.trim().split(/\s+/) ?? [];
    return { sentBytes: Number(fields[8]), receivedBytes: Number(fields[0]) };
  }

  async remove(): Promise<void> {
    this.#process.stdin.end();
    await this.#ended;
  }

  async #readLine(): Promise<void> {
    if ((await this.#lines.next()).done) throw new Error(`the process behind the device ${this.#device} has ended`);
  }
}

export function enterNetworkOf(pid: number): CommandLine {
  return ["nsenter", `--net=/proc/${pid}/ns/net`];
}
