/**
 * A node without managers whose flushes bypass the database's log, under a load of sessions that is checked after each start.
 * Its small disk makes the memtables small, and its short segments make the binlog forget what counts as flushed.
 */

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { isErrorReply } from "../support/clients/reply-decoder.ts";
import { RespClient } from "../support/clients/resp-client.ts";
import { SmallDisk } from "../support/limits/small-disk.ts";
import type { MemberOptions, ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const DISK_MIB = 128;
const FLAGS = [
  ...["--cache-bytes", "8Mi", "--segment-bytes", "1Mi", "--follower-log-bytes", "1Mi"],
  ...["--standalone-slots", "16", "--disk-watermark-bytes", "1Mi"],
];
const KEY_COUNT = 12_000;
const PIPELINE = 100;
const VALUE_BYTES = 1000;
const PATIENT = { timeoutMs: 60_000 };

export class BulkNode {
  /** The number of sessions that were found with their acknowledged value, or a later one. */
  checkedCount = 0;
  readonly #cluster: ProcessCluster;
  readonly #disk: SmallDisk;
  /** The last acknowledged step of each session. */
  readonly #steps = new Map<string, number>();
  #step = 0;
  #refusalCount = 0;
  #writing: Promise<void> = Promise.resolve();

  constructor(cluster: ProcessCluster) {
    this.#cluster = cluster;
    this.#disk = new SmallDisk(cluster.dataOf("alone"), DISK_MIB);
    onTestFinished(async () => {
      await cluster.end("SIGKILL");
      this.#disk.remove();
      await cluster.remove();
    });
  }

  /** Starts the node, checks the sessions, and resumes the load. Returns the node's port. */
  async start({ flags = [], ...options }: MemberOptions): Promise<number> {
    const { port } = await this.#cluster.startAlone({ ...options, flags: [...FLAGS, ...flags] });
    const client = await RespClient.connect(port);
    await client.ask("SELECT", 7);
    const values = await client.askAll([...this.#steps.keys()].map((key) => ["GET", key]));
    const lost = [...this.#steps].filter(([, step], i) => !(Number.parseInt(`${values[i]}`, 10) >= step));
    expect(lost, "lost sessions").toEqual([]);
    expect(await client.ask("DBSIZE")).toBe(((await client.ask("KEYS", "*")) as string[]).length);
    this.checkedCount += values.length;
    this.#writing = this.#write(client);
    return port;
  }

  /** Kills the node once it has flushed in bulk since its start. With `fillsDisk`, it first meets a full disk. */
  async kill({ fillsDisk }: { readonly fillsDisk: boolean }): Promise<void> {
    const readLog = () => readFileSync(join(this.#disk.path, "database/LOG"), "latin1");
    await waitFor(() => readLog().includes("Manual Flush"), { ...PATIENT, what: "a flush in bulk" });
    if (fillsDisk) {
      const before = this.#refusalCount;
      const isRefused = () => {
        this.#disk.fillTo(0);
        return this.#refusalCount > before;
      };
      await waitFor(isRefused, { ...PATIENT, what: "a refused write" });
      this.#disk.makeRoom();
      const { size } = this.#steps;
      const step = this.#step;
      const isWritten = () =>
        this.#steps
          .values()
          .filter((one) => one > step)
          .toArray().length >
        size / 4;
      await waitFor(isWritten, { ...PATIENT, what: "writes after the full disk" });
    }
    await this.#cluster.end("SIGKILL");
    await this.#writing;
  }

  async #write(client: RespClient): Promise<void> {
    for (;;) {
      const steps = Array.from({ length: PIPELINE }, () => ++this.#step);
      const commands = steps.map((step) => ["SETEX", keyOf(step), 86_400, `${step}`.padEnd(VALUE_BYTES, ".")]);
      const replies = await client.pipeline(...commands).catch(() => undefined);
      if (replies === undefined) return;
      for (const [i, step] of steps.entries()) {
        if (isErrorReply(replies[i])) this.#refusalCount++;
        else this.#steps.set(keyOf(step), step);
      }
    }
  }
}

function keyOf(step: number): string {
  return `session:${step % KEY_COUNT}`;
}
