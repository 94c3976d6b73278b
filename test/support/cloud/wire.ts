/**
 * A link with limited delay, bandwidth, loss and MTU from one network namespace to a new one, implemented by wire.c.
 * The link and the new namespace disappear when the process that created them exits.
 */

import { type ChildProcessByStdio, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import type { Readable, Writable } from "node:stream";
import { AT_HIGH_PRIORITY, buildTool, type CommandLine, runTool } from "./tools.ts";

/** The limits of a link. Each applies to both directions. An absent field means no limit. */
export interface LinkLimits {
  /** The delay added to a round trip. A path between two hosts has two links, so 1 ms on each gives a round trip of 2 ms. */
  readonly delayMs?: number;
  readonly megabitsPerSecond?: number;
  readonly lossPercent?: number;
  /** Larger packets are dropped without an ICMP message. */
  readonly mtuBytes?: number;
}

/** The byte counters of the device at the link's far end, including headers and retransmissions. */
export interface LinkCounts {
  readonly sentBytes: number;
  readonly receivedBytes: number;
}

export interface WireOptions {
  /** The command prefix that enters the network namespace of the near end. Defaults to this process's namespace. */
  readonly near?: CommandLine;
  /** Whether the far end is in the same namespace as the near end, and not in a new one. */
  readonly isLocal?: boolean;
}

/** The name of the device in the new namespace. */
export const FAR_DEVICE = "wire";
/** The number of packets that the kernel passes to wire.c in one batch (GSO), which saves CPU. */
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
    // Ignore write errors, because `#readLine` throws if the process has exited.
    this.#process.stdin.on("error", () => undefined);
    this.#lines = createInterface(this.#process.stdout)[Symbol.asyncIterator]();
    this.#ended = once(this.#process, "close");
    this.#device = device;
    this.#near = near;
  }

  /** Creates a link whose two devices are down and have no address. @param device the name of the near end's device. */
  static async create(device: string, options: WireOptions): Promise<Wire> {
    const wire = new Wire(await buildTool("wire"), device, options);
    await wire.#readLine();
    return wire;
  }

  /** The pid of the wire.c process, which runs in the namespace of the far end. */
  get pid(): number {
    return this.#process.pid as number;
  }

  /** The command prefix that runs a command in the namespace of the far end. */
  get far(): CommandLine {
    return enterNetworkOf(this.pid);
  }

  /** Replaces all limits. */
  async limit({ delayMs = 0, megabitsPerSecond = 0, lossPercent = 0, mtuBytes = 0 }: LinkLimits): Promise<void> {
    // Turn off batching if loss or an MTU is set, because both must apply to individual packets.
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
