/** Counts the messages that a node sends while no client does anything (docs/decisions/0020-peer-links.md#idle-links). */

import { LinkWriter } from "../../../../node/peers/link-writer.ts";
import { MESSAGES } from "../../../../node/wire/messages.ts";
import { type Cluster, CONVERGE_MS } from "../cluster.ts";
import type { Stage } from "./steps.ts";

/** Long enough for the last writes to be acknowledged and flushed, and for all links to drop to their idle request rate. */
const SETTLE_MS = 4000;
/** The length of the measurement: a multiple of the intervals of lease vote requests, pings and heartbeats to the manager. */
const COUNT_MS = 3000;
const NEVER_MS = 1e9;
const NAMES = new Map<number, string>(Object.entries(MESSAGES).map(([name, { type }]) => [type, name]));

/** Reports how many messages an idle node sends per second. This step stops the load permanently, so it must run last. */
export async function idle({ cluster, writers, report }: Stage): Promise<void> {
  await writers.finish(CONVERGE_MS);
  cluster.sendCommandsEvery(NEVER_MS);
  await cluster.world.pass(SETTLE_MS);
  const counts = await countMessages(cluster);
  const nodeSeconds = (cluster.machines.length * COUNT_MS) / 1000;
  const unit = "a second";
  for (const [kind, count] of [...counts].sort())
    report({ name: `an idle node sends ${kind}`, value: count / nodeSeconds, unit });
  const total = counts.values().reduce((sum, count) => sum + count, 0);
  report({ name: "an idle node sends in all", value: total / nodeSeconds, unit });
}

/** Counts the messages on peer links and the requests to the managers for `COUNT_MS`, by kind. */
async function countMessages({ world, managers }: Cluster): Promise<Map<string, number>> {
  const counts = new Map<string, number>();
  const count = (kind: string) => counts.set(kind, (counts.get(kind) ?? 0) + 1);
  const { add, addUrgent } = LinkWriter.prototype;
  const { onRequest } = managers;
  const counted = (send: typeof add): typeof add =>
    function (this: LinkWriter, ...[row, id, message]) {
      count(NAMES.get(row.type) ?? String(row.type));
      send.call(this, row as never, id, message);
    };
  Object.assign(LinkWriter.prototype, { add: counted(add), addUrgent: counted(addUrgent) });
  managers.onRequest = ({ path }) => count(path.replace(/\?.*/, ""));
  try {
    await world.pass(COUNT_MS);
  } finally {
    Object.assign(LinkWriter.prototype, { add, addUrgent });
    managers.onRequest = onRequest;
  }
  return counts;
}
