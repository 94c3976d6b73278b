/** A cluster under `pika up`, and the manifests that the administrator edits. */

import { execFileSync } from "node:child_process";
import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { secretText } from "../support/backup/backup-manifests.ts";
import { findPortBase } from "../support/processes/local-cluster.ts";
import { LocalProcesses } from "../support/processes/local-processes.ts";
import { waitFor } from "../support/wait-for.ts";
import { PASSWORD } from "./place.ts";
import { isApproximate, type Setup } from "./setup.ts";

export const SMALL_QUOTA = "1Mi";
/** The cache of a cluster with approximate tables. Writes to the table BALLAST push their keys out of it. */
export const SMALL_CACHE_BYTES = 4 * 1024 * 1024;
export const BALLAST = "ballast";
const START_MS = 150_000;

/** Whether the program is a release before 0.`minor`.0. */
export function isBefore(program: string, minor: number): boolean {
  const version = execFileSync(program, ["--version"], { encoding: "utf8" });
  return Number(/^0\.(\d+)\./.exec(version)?.[1]) < minor;
}

export class Site {
  readonly cluster: LocalProcesses;
  /** The specs by name. */
  readonly tables = new Map<string, object>();
  /** `spec.backup.tables`. The cluster has no backup if this is empty. */
  readonly archived = new Set<string>();
  readonly #nodeCount: number;

  private constructor(cluster: LocalProcesses, nodeCount: number) {
    this.cluster = cluster;
    this.#nodeCount = nodeCount;
  }

  /** Starts a cluster with the tables of these seeds. In its directory, the manual's commands work as they are printed. */
  static async start(program: string, setups: readonly Setup[]): Promise<Site> {
    const hasBackup = setups.some((setup) => setup.hasBackup);
    const nodeCount = hasBackup ? 1 : 2;
    const cluster = new LocalProcesses("demo", await findPortBase(nodeCount));
    cluster.program = program;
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
    // In the foreground, the cluster also ends when Ctrl-C ends the test.
    const supervisor = cluster.start(site.write());
    const isReady = () => cluster.findRecord()?.phase === "ready";
    await waitFor(() => supervisor.hasEnded || isReady(), { timeoutMs: START_MS }).catch(() => undefined);
    if (isReady()) return site;
    await cluster.remove();
    throw new Error(`pika up did not become ready:\n${supervisor.lastOutput}`);
  }

  get archiveUrl(): string {
    return `file://${join(this.cluster.dataDir, "archive")}`;
  }

  /** Returns at once for a release before 0.6.0, whose archiver does not log when it stops archiving a table. */
  async untilUnarchived(table: string): Promise<void> {
    if (!isBefore(this.cluster.program, 6)) await this.cluster.untilUnarchived(table);
  }

  /** Adds the table if it is new. A field that is undefined is removed. */
  edit(table: string, fields: object): void {
    const usual = { replicas: this.#nodeCount, passwordSecretRef: { name: "login", key: "password" } };
    this.tables.set(table, { ...usual, ...this.tables.get(table), ...fields });
  }

  /** Writes `cluster.yaml`, and returns its path. */
  write(): string {
    const backup = this.archived.size > 0 ? { url: this.archiveUrl, tables: [...this.archived] } : undefined;
    const config = this.tables.has(BALLAST) ? { cacheBytes: SMALL_CACHE_BYTES } : undefined;
    const spec = { nodes: { replicas: this.#nodeCount, config }, backup };
    const objects = this.cluster.manifestOf(spec, Object.fromEntries(this.tables));
    return this.cluster.writeManifest(`${objects}\n${secretText("login", { password: PASSWORD })}`);
  }
}
