/** The entry point of `pika backup run`. It wires up the store, the links to the nodes, the manager client, logging and metrics. */

import { randomBytes } from "node:crypto";
import { messageOf, OperatingError } from "../../node/base/errors.ts";
import type { ProxyEnvironment } from "../../node/base/network/proxy-choice.ts";
import type { OptionValues } from "../../node/base/options.ts";
import { parseSchedule, type Schedule } from "../../node/base/time/cron-schedule.ts";
import { openStore } from "../store/open-store.ts";
import { Archiver } from "./archiver.ts";
import { observeArchiver } from "./archiver-metrics.ts";
import type { archiverOptions } from "./archiver-options.ts";
import { ClusterClient } from "./cluster-client.ts";
import { NodeLinks } from "./node-links.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
/** The time allowed for storing the last entries. It is shorter than a supervisor waits before killing the process. */
const FINISH_MS = 10_000;

/** Archives until the signal aborts. @throws OperatingError when it cannot start. */
export async function runArchiver(
  options: OptionValues<typeof archiverOptions>,
  deps: { readonly signal: AbortSignal; readonly proxies: ProxyEnvironment },
): Promise<void> {
  const cluster = new ClusterClient("archiver", options);
  const { clock, logger } = cluster;
  const nextCopyMs = readSchedule(options.schedule);
  const store = await openStore({ ...options, proxies: deps.proxies }, { clock });
  try {
    await cluster.start();
    const links = new NodeLinks(clock, cluster.explain);
    const archiver = new Archiver(
      {
        run: randomBytes(8).toString("hex"),
        retentionMs: options.retentionDays * DAY_MS,
        verifyPeriodMs: options.verifyPeriodHours * HOUR_MS,
        finishMs: FINISH_MS,
        nextCopyMs,
      },
      { clock, logger, store, manager: cluster.manager, links, onTopology: (one) => cluster.dial(one, links) },
    );
    observeArchiver(cluster.metrics, archiver);
    await cluster.serveHealth(() => archiver.unready);
    logger.info({ url: store.label }, "archiver started");
    await archiver.run(deps.signal);
  } finally {
    await cluster.stop();
    store.close();
  }
}

function readSchedule(expression: string): Schedule {
  try {
    return parseSchedule(expression);
  } catch (error) {
    const text = `--schedule ${JSON.stringify(expression)} ${messageOf(error)}`;
    throw new OperatingError("InvalidOption", text, { cause: error });
  }
}
