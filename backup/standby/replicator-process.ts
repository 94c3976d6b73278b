/**
 * `pika replicate` as a process. It wires up the source's archive, the links to the nodes,
 * the manager client, logging and metrics.
 * It can start while the store is down. After the promotion it idles instead of exiting, because a Deployment would restart it.
 */

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { sha256 } from "../../node/base/auth/mac.ts";
import { OperatingError } from "../../node/base/errors.ts";
import type { ProxyEnvironment } from "../../node/base/network/proxy-choice.ts";
import type { OptionValues } from "../../node/base/options.ts";
import { tableNameSchema } from "../../node/meta/schemas.ts";
import { ClusterClient } from "../archiver/cluster-client.ts";
import { createScratchDirectory, removeScratch } from "../restore/scratch-directory.ts";
import type { ObjectStore } from "../store/object-store.ts";
import { ClusterFollower } from "./cluster-follower.ts";
import { ArchiveCopies } from "./copies/archive-copies.ts";
import { StandbyLinks } from "./links/standby-links.ts";
import { Replicator } from "./replicator.ts";
import { observeReplicator } from "./replicator-metrics.ts";
import type { replicatorOptions } from "./replicator-options.ts";
import { ArchiveFollower } from "./source/archive-follower.ts";
import { openSourceStore } from "./source-store.ts";

type Options = OptionValues<typeof replicatorOptions>;

/** Runs until the signal aborts. @throws OperatingError when it cannot start. */
export async function runReplicator(
  given: Options,
  { signal, proxies }: { readonly signal: AbortSignal; readonly proxies: ProxyEnvironment },
): Promise<void> {
  const options = { ...given, sourceTable: given.sourceTable || given.table };
  checkTableName("--table", options.table);
  checkTableName("--source-table", options.sourceTable);
  const cluster = new ClusterClient("replicator", options);
  const store = await openSourceStore({ ...options, proxies }, cluster);
  try {
    await cluster.start();
    await replicate(options, { cluster, store, signal });
    if (signal.aborted) return;
    cluster.logger.info({ table: options.table }, "the table is promoted, so this process can be stopped");
    await once(signal, "abort");
  } finally {
    await cluster.stop();
    store.close();
  }
}

function checkTableName(flag: string, name: string): void {
  if (name === "") throw new OperatingError("InvalidOption", `give the standby table's name with ${flag}`);
  const issue = tableNameSchema.safeParse(name).error?.issues[0];
  if (issue)
    throw new OperatingError("InvalidOption", `${flag} ${JSON.stringify(name)} is not a table name: ${issue.message}`);
}

/** Resolves once the table is promoted or the signal has aborted. */
async function replicate(
  options: Options,
  deps: { readonly cluster: ClusterClient; readonly store: ObjectStore; readonly signal: AbortSignal },
): Promise<void> {
  const { cluster, store, signal } = deps;
  const { clock, logger } = cluster;
  const { table, sourceTable } = options;
  // The id is stable across restarts, so that a new process removes the scratch files of a killed one.
  const scratchId = sha256(`${options.managers} ${table}`).slice(0, 16);
  const scratchDirectory = createScratchDirectory(options.scratchDir, `standby-${scratchId}`);
  // Close the links on abort. A call to a slot can take minutes, and only closing its link cancels it.
  const closeLinks = (): void => void cluster.stopDialing();
  signal.addEventListener("abort", closeLinks);
  try {
    const slots = new StandbyLinks({ clock, explain: cluster.explain });
    const manager = new ClusterFollower(table, {
      manager: cluster.manager,
      onTopology: (topology) => {
        slots.apply(topology);
        cluster.dial(topology, slots);
      },
    });
    const reading = { store, clock, logger, scratchDirectory };
    const source = { table: sourceTable, clusterId: options.sourceClusterId || undefined };
    const replicator = new Replicator(
      { run: randomBytes(8).toString("hex") },
      {
        clock,
        logger,
        archive: new ArchiveFollower(source, reading),
        copies: new ArchiveCopies(reading),
        slots,
        manager,
      },
    );
    observeReplicator(cluster.metrics, replicator);
    const httpPort = await cluster.serveHealth(() => manager.unready);
    logger.info({ table, sourceTable, url: store.label, httpPort }, "replicator started");
    await replicator.run(signal);
  } finally {
    signal.removeEventListener("abort", closeLinks);
    await cluster.stopDialing();
    removeScratch(scratchDirectory);
  }
}
