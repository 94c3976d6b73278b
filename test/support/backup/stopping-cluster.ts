/** Three nodes, a manager and an archiver as real processes, with writers that record which writes were acknowledged. */

import { present } from "../../../node/base/assert.ts";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { findFaults, type Ledger, ListWriter } from "../clients/list-writers.ts";
import { putClusterRequest, putTableRequest } from "../managers/managers.ts";
import type { PikaProcess } from "../processes/pika-process.ts";
import { ProcessCluster } from "../processes/process-cluster.ts";
import { PIKA, run } from "../processes/program.ts";

export const NODES = ["node-0", "node-1", "node-2"];
const TABLES = {
  carts: { slots: 8, replicas: 2, leaders: "Spread" },
  ledger: { slots: 8, replicas: 3, leaders: "Spread", consistency: "Consistent" },
} as const;
export type TableName = keyof typeof TABLES;
const TABLE_NAMES = Object.keys(TABLES) as TableName[];
/** Each writer has its own connection and list, so that a slot without a leader does not block writes to other slots. */
const WRITERS_PER_NODE = 6;
const clock = new SystemClock();

export class StoppingCluster {
  readonly cluster = new ProcessCluster();
  readonly #target = new ProcessCluster();
  readonly #url = `file://${this.cluster.dataOf("archive")}`;
  readonly #writers = new Map<TableName, readonly ListWriter[]>();
  #archiver: PikaProcess | undefined;
  #generation = 0;

  get archiver(): PikaProcess {
    return present(this.#archiver, "an archiver");
  }

  /** Starts every process that is not running, and new writers. Resolves when both tables have been written to and archived. */
  async start(): Promise<void> {
    const { cluster } = this;
    this.#stopWriters();
    const isNew = cluster.members.length === 0;
    const hasEnded = (name: string): boolean => isNew || cluster.member(name).process.hasEnded;
    const target = isNew && this.#target.startAlone();
    if (hasEnded("manager")) await cluster.startManager();
    for (const name of NODES.filter(hasEnded)) await cluster.startNode({ name });
    if (this.#archiver?.hasEnded ?? true) {
      const access = ["--managers", cluster.manager.httpUrl, "--secret-file", cluster.secretFile];
      this.#archiver = cluster.start([
        ["backup", "run", "--url", this.#url, "--host", "127.0.0.1", "--http-port", "0"],
        access,
      ]);
    }
    await this.archiveOnly(TABLE_NAMES);
    for (const name of TABLE_NAMES) await cluster.ask((client) => client.putTable(name, putTableRequest(TABLES[name])));
    await cluster.whenReady();
    await this.#startWriters();
    const nowMs = clock.wallMs();
    await cluster.whenStatus("windows that reach the present", ({ backup }) =>
      TABLE_NAMES.every(
        (name) => (backup?.tables.find((one) => one.name === name)?.windows.at(-1)?.untilMs ?? 0) > nowMs,
      ),
    );
    await target;
  }

  async archiveOnly(tables: readonly TableName[]): Promise<void> {
    const { owner, spec } = putClusterRequest(NODES.length);
    const request = { owner, generation: ++this.#generation, spec: { ...spec, backup: { tables: [...tables] } } };
    await this.cluster.ask((client) => client.putCluster(request));
  }

  /**
   * Sends SIGTERM to the groups of processes in order.
   * Each group is signalled when the previous one has exited, or after `skewMs` at the latest. Resolves to the exit codes.
   */
  async stopInOrder(groups: readonly (readonly string[])[], skewMs: number): Promise<(number | string)[]> {
    const ends: Promise<number | string>[] = [];
    for (const group of groups) {
      const own = group.map((name) => (name === "archiver" ? this.archiver : this.cluster.member(name).process).stop());
      ends.push(...own);
      await Promise.race([Promise.all(own), delay(clock, skewMs)]);
    }
    return await Promise.all(ends).finally(() => this.#stopWriters());
  }

  /** Returns a copy of each writer's record of acknowledged and refused appends to `table`. */
  ledgersOf(table: TableName): Ledger[] {
    return present(this.#writers.get(table), "writers").map(({ ledger }) => structuredClone(ledger));
  }

  /**
   * Restores the latest archived state of `table`, and returns a message for each way in which it
   * contradicts the writers' records.
   */
  async listMissing(table: TableName, ledgers = this.ledgersOf(table)): Promise<string[]> {
    const port = this.#target.portOf("alone");
    await this.#target.atAlone((redis) => redis.flushall());
    const target = `redis://127.0.0.1:${port}`;
    const { code, stderr } = await run(PIKA, ["restore", "--url", this.#url, "--table", table, target]);
    if (code !== 0) return [`pika restore exits with ${code}: ${stderr}`];
    return (await Promise.all(ledgers.map((ledger) => findFaults(ledger, { port })))).flat();
  }

  async remove(): Promise<void> {
    this.#stopWriters();
    await Promise.all([this.cluster.remove(), this.#target.remove()]);
  }

  #stopWriters(): void {
    for (const writer of [...this.#writers.values()].flat()) writer.close();
  }

  async #startWriters(): Promise<void> {
    for (const table of TABLE_NAMES) {
      const writers = Array.from({ length: NODES.length * WRITERS_PER_NODE }, (_, number) => {
        const port = this.cluster.portOf(`node-${number % NODES.length}`);
        const name = `${this.#generation}:${number}`;
        return new ListWriter({ name, port, table, listCount: 1, isSerial: true, pauseMs: 20 });
      });
      this.#writers.set(table, writers);
      for (const writer of writers) writer.start();
      await Promise.all(writers.map((writer) => writer.advanced(1)));
    }
  }
}
