/** Reads how far one table is archived, from the header of its newest log object. */

import type { Clock } from "../../node/base/clock.ts";
import type { ArchivedEnd, ArchivedEndQuery } from "../../operator/cli/backup/archive-queries.ts";
import { readNewestLog } from "../archive/catalog.ts";
import { tableFolder } from "../archive/names.ts";
import { openStore } from "../store/open-store.ts";

export async function readArchivedEnd(
  query: ArchivedEndQuery,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
): Promise<ArchivedEnd | undefined> {
  const store = await openStore(query, { clock });
  try {
    const { log } = await readNewestLog(store, tableFolder(query.clusterId, query.table), { signal });
    const untilMs = log?.header.windows.at(-1)?.untilMs;
    if (log === undefined || untilMs === undefined) return undefined;
    const positions = log.header.slots.map(({ position, sinceMs }) =>
      sinceMs > 0 && sinceMs <= untilMs ? position : undefined,
    );
    return { untilMs, positions };
  } finally {
    store.close();
  }
}
