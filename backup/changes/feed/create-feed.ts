/** Creates the ArchiveFeed for `pika import --changes`, with real connections to the source table and to its archive. */

import type { ChangeFeed } from "../../../migrate/import/follow/ports.ts";
import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import type { Address } from "../../../operator/redis/address.ts";
import type { Printer } from "../../../operator/redis/patience.ts";
import { Server, unlessRefused } from "../../../operator/redis/server.ts";
import { findLogin } from "../../../operator/redis/survey.ts";
import type { StoreLocation } from "../../store/object-store.ts";
import { openStore } from "../../store/open-store.ts";
import { ArchiveFeed, type ArchiveFeedDeps, type SourceIdentity } from "./archive-feed.ts";

/** The feed closes `managers` when it stops. */
export function createArchiveFeed(
  { source, location }: { readonly source: Address; readonly location: StoreLocation },
  { clock, managers, output }: Pick<ArchiveFeedDeps, "clock" | "managers"> & { readonly output: Printer },
): ChangeFeed {
  return new ArchiveFeed({
    clock,
    managers,
    openStore: () => openStore(location, { clock }),
    identifySource: () => identifySource(source, clock),
    onWait: (cause) => output.line(`waiting for the archive: ${cause}`),
  });
}

/**
 * Asks the source for its node name and for the user name of this connection.
 * @throws OperatingError `Unfit` if it does not reveal a node name, or a connection error.
 */
async function identifySource(source: Address, clock: Clock): Promise<SourceIdentity> {
  const server = new Server(source, clock);
  try {
    // Try both commands. A Standalone table refuses CLUSTER, and releases without Standalone tables lack PKCLUSTER MYID.
    const id =
      (await unlessRefused(server.call(["PKCLUSTER", "MYID"]))) ??
      (await unlessRefused(server.call(["CLUSTER", "MYID"])));
    if (id === undefined) {
      const problem = "--changes needs a table of a Pika cluster as the source, and a user that may run PKCLUSTER MYID";
      throw new OperatingError("Unfit", problem);
    }
    return { nodeName: String(id), login: await findLogin(server) };
  } finally {
    server.close(new OperatingError("Stopped", "the source was identified"));
  }
}
