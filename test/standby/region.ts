/** A local cluster that simulates one region. Regions share nothing but an S3 bucket. */

import { expect } from "vitest";
import type { StandbyStatus } from "../../node/meta/api/standby-api.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { type CommandResult, PIKA } from "../support/processes/program.ts";
import { eventually, waitFor } from "../support/wait-for.ts";

export const PATIENCE_MS = 120_000;

export interface RegionShape {
  readonly nodeCount: number;
  /** The archive's location, as in `spec.backup`. */
  readonly archive: { readonly url: string; readonly endpoint?: string; readonly region?: string };
  readonly config?: object;
  readonly detectionSeconds?: number;
}

export class Region {
  readonly cluster: LocalClusterProcess;
  /** The spec of each table, by name. Changes take effect at the next `up` or `apply`. */
  readonly tables = new Map<string, object>();
  readonly #shape: RegionShape;

  private constructor(cluster: LocalClusterProcess, shape: RegionShape) {
    this.cluster = cluster;
    this.#shape = shape;
  }

  static async create(name: string, shape: RegionShape): Promise<Region> {
    return new Region(await LocalClusterProcess.create(name, shape.nodeCount), shape);
  }

  /** Returns the `spec.replicaOf` with which a standby follows a table of this region. */
  sourceOf(table: string, more: object = {}): object {
    return { ...this.#shape.archive, table, ...more };
  }

  urlOf(table: string, node = 0): string {
    return this.cluster.urlOf(table, node);
  }

  async up(): Promise<void> {
    expectSuccess(await this.cluster.up(this.#write()));
  }

  async apply(...flags: readonly string[]): Promise<void> {
    expectSuccess(await this.cluster.apply(this.#write(), flags));
  }

  change(table: string, fields: object): void {
    this.tables.set(table, { ...this.tables.get(table), ...fields });
  }

  async standbyOf(table: string): Promise<StandbyStatus | undefined> {
    const manager = this.cluster.connect();
    return (await manager.table(table).finally(() => manager.close())).standby;
  }

  /** Resolves when the standby has applied every write that its source acknowledged up to `timeMs`. */
  async reach(table: string, timeMs = Date.now()): Promise<void> {
    const isThere = (status?: StandbyStatus) => status?.state === "Following" && (status.reachedMs ?? 0) >= timeMs;
    await eventually(() => this.standbyOf(table), isThere, PATIENCE_MS);
  }

  /** The processes that hold the table's first slot, the leader first. */
  async holdersOf(table: string): Promise<string[]> {
    const [holders = []] = await this.cluster.holdersOf(table);
    return holders.map((node) => `node-${node}`);
  }

  /** Kills the supervisor and every process at once. */
  async destroy(): Promise<void> {
    const { supervisor, children } = this.cluster.record;
    const pids = [supervisor, ...children].map(({ pid }) => pid);
    for (const pid of pids) signal(pid, "SIGKILL");
    await waitFor(() => !pids.some((pid) => signal(pid, 0)), { what: "the region's processes to end" });
  }

  #write(): string {
    const { nodeCount, archive, config, detectionSeconds = 30 } = this.#shape;
    // Use a long detection time, so that a busy machine causes no failover. A killed process is still detected immediately.
    const spec = { nodes: { replicas: nodeCount, config }, manager: { replicas: 1 }, failover: { detectionSeconds } };
    // The previous release has no field `access`, and opens every table that has no password.
    const access = this.cluster.program === PIKA ? "Open" : undefined;
    const tables = Object.fromEntries([...this.tables].map(([name, table]) => [name, { access, ...table }]));
    const manifest = this.cluster.manifestOf({ ...spec, backup: archive }, tables);
    return this.cluster.write("cluster.yaml", manifest);
  }
}

export function expectSuccess(result: CommandResult): void {
  expect(result.code, result.stdout + result.stderr).toBe(0);
}

/** Sends a signal, and returns whether the process exists. */
function signal(pid: number, name: NodeJS.Signals | 0): boolean {
  try {
    return process.kill(pid, name);
  } catch {
    return false;
  }
}
