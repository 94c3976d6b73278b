/** A cluster under `pika up`, and the manifests that the administrator edits. */

import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { waitFor } from "../support/wait-for.ts";
import { PASSWORD } from "./place.ts";
import { isApproximate, type Setup } from "./setup.ts";

export const SMALL_QUOTA = "1Mi";
/**
 * The cache size of a cluster with approximate tables.
 * It is small, so that writes to the table BALLAST evict the other tables' keys.
 */
export const SMALL_CACHE_BYTES = 4 * 1024 * 1024;
export const BALLAST = "ballast";
const START_MS = 150_000;

export class Site {
  readonly cluster: LocalClusterProcess;
  /** The tables in `spec.backup.tables`. If the set is empty, the cluster has no backup. */
  readonly archived = new Set<string>();
  readonly #nodeCount: number;

  private constructor(cluster: LocalClusterProcess, nodeCount: number) {
    this.cluster = cluster;
    this.#nodeCount = nodeCount;
  }

  /** Starts a cluster with the tables of these seeds. The manual's commands can be run unchanged in the cluster's directory. */
  static async start(program: string, setups: readonly Setup[]): Promise<Site> {
    const hasBackup = setups.some((setup) => setup.hasBackup);
    const nodeCount = hasBackup ? 1 : 2;
    const cluster = await LocalClusterProcess.create("demo", nodeCount);
    cluster.program = program;
    cluster.secrets.set("login", { password: PASSWORD });
    mkdirSync(join(cluster.dataDir, "bin"));
    symlinkSync(program, join(cluster.dataDir, "bin/pika"));
    symlinkSync(cluster.dataDir, join(cluster.dataDir, ".pika"));
    const site = new Site(cluster, nodeCount);
    for (const { name, kind, settings, limit } of setups.flatMap(({ places }) => places)) {
      if (kind !== "table") continue;
      site.edit(name, { ...settings, quota: limit && { maxBytes: SMALL_QUOTA, evictionPolicy: limit } });
      if (hasBackup) site.archived.add(name);
    }
    if (setups.some(({ places }) => places.some(isApproximate))) site.edit(BALLAST, { slots: 1 });
    // Run `pika up` in the foreground, so that Ctrl-C ends the cluster together with the test.
    const supervisor = cluster.start(site.write());
    const isReady = () => cluster.findRecord()?.phase === "ready";
    await waitFor(() => supervisor.hasEnded || isReady(), { timeoutMs: START_MS }).catch(() => undefined);
    if (isReady()) return site;
    await cluster.remove();
    throw new Error(`pika up did not become ready:\n${supervisor.lastOutput}`);
  }

  /** Edits a table as the cluster does. A new table gets a password, and a replica on every node. */
  edit(table: string, fields: object): void {
    const usual = { replicas: this.#nodeCount, passwordSecretRef: { name: "login", key: "password" } };
    this.cluster.edit(table, { ...usual, ...this.cluster.tables.get(table), ...fields });
  }

  /** Writes `cluster.yaml`, and returns its path. */
  write(): string {
    const { cluster } = this;
    const backup = this.archived.size > 0 ? { url: cluster.archiveUrl, tables: [...this.archived] } : undefined;
    const config = cluster.tables.has(BALLAST) ? { cacheBytes: SMALL_CACHE_BYTES } : undefined;
    cluster.spec = { nodes: { replicas: this.#nodeCount, config }, backup };
    return cluster.declare();
  }
}
