/** Reports overloaded nodes and ranges, and tables with `leaders: Together` that outgrow their single leader. Pure. */

import { formatBytes } from "../../../node/base/text/format-bytes.ts";
import type { Finding } from "../../../node/meta/api/findings-api.ts";
import type { NodeLoad, NodeReply } from "../../../node/meta/api/manager-api.ts";
import { listRunning, type RuleInput, type TableFacts } from "../facts.ts";
import { type Explanation, makeFinding } from "../finding.ts";

/** The disk or thread utilization at which a finding is raised. It leaves the user time to act. */
const FULL_PERCENT = 80;
/** A finding clears only when the load falls this many percentage points below the threshold, so that it does not flap. */
const RELIEF_PERCENT = 10;
const STEP_PERCENT = 5;
/**
 * A table is blamed for a filling disk only if it makes up at least this fraction of the node's disk usage.
 * A disk can fill up even with a small table, because the binlog alone takes gigabytes.
 */
const LEAST_SHARE = 0.1;

export function findCrowding(input: RuleInput): Finding[] {
  return input.tables.flatMap((table) => judgeCrowding(table, input) ?? []);
}

function judgeCrowding(table: TableFacts, { nodes, previous }: RuleInput): Finding | undefined {
  const leader = findSoleLeader(table, nodes);
  if (leader === undefined) return undefined;
  const thresholdOf = (reason: string) =>
    FULL_PERCENT -
    (previous.some((one) => one.reason === reason && one.tables.includes(table.name)) ? RELIEF_PERCENT : 0);
  const { name, load } = leader;
  const subject = { title: `Table ${table.name} is outgrowing its node`, nodes: [name], tables: [table.name] };
  const { archiveLogBytes = 0, thread } = load;
  const diskBytes = load.diskBytes - archiveLogBytes;
  const roomBytes = (load.roomBytes ?? Number.POSITIVE_INFINITY) + archiveLogBytes;
  const usedPercent = (100 * diskBytes) / (diskBytes + roomBytes);
  if (usedPercent >= thresholdOf("DiskNearlyFull") && table.bytes >= LEAST_SHARE * diskBytes) {
    const when = roomBytes === 0 ? "now" : `after ${formatBytes(roomBytes)} more`;
    return makeFinding("DiskNearlyFull", {
      ...subject,
      text: `${name} leads all slots, and has used ${usedPercent - (usedPercent % STEP_PERCENT)} % of its disk`,
      remedy: "enlarge the volumes (spec.nodes.storage.size), or set leaders: Spread",
      figures: [`the table has ${formatBytes(table.bytes)}, and writes are refused ${when}`],
    });
  }
  if (thread?.mainTable !== table.id || thread.busyPercent < thresholdOf("ThreadNearlyFull")) return undefined;
  return makeFinding("ThreadNearlyFull", {
    ...subject,
    text: `${name} leads all slots, and its one thread is busy, mostly with this table`,
    remedy: "set leaders: Spread to use all nodes",
    figures: [`busy ${thread.busyPercent} % of the time`],
  });
}

/**
 * Returns the node that leads all slots of a `Together` table. Returns undefined while several nodes still lead its slots, or if
 * no running node reports the table.
 */
export function findSoleLeader(
  { id, isTogether }: TableFacts,
  nodes: readonly NodeReply[],
): { readonly name: string; readonly load: NodeLoad } | undefined {
  if (isTogether !== true) return undefined;
  const leader = nodes.find(({ isAlive, load }) => isAlive && load?.tables.some(([table]) => table === id));
  return leader?.load ? { name: leader.name, load: leader.load } : undefined;
}

export function findOverload(input: RuleInput): Finding[] {
  return listRunning(input).flatMap(({ name, load, word }) => {
    const wasOverloaded = input.previous.some((one) => one.reason === "NodeOverloaded" && one.nodes?.includes(name));
    const threshold = FULL_PERCENT - (wasOverloaded ? RELIEF_PERCENT : 0);
    if (word === "busy" || load?.thread === undefined || load.thread.busyPercent < threshold) return [];
    const { busyPercent, mainTable } = load.thread;
    const table = input.tables.find(({ id }) => id === mainTable);
    const crowding = table && judgeCrowding(table, input);
    if (crowding?.reason === "ThreadNearlyFull" && crowding.nodes.includes(name)) return [];
    const cause = table ? `, mostly with table ${table.name}` : "";
    return makeFinding("NodeOverloaded", {
      title: `${name} is overloaded${cause}`,
      text: `the thread of ${name} is busy most of the time${cause}`,
      remedy: table
        ? "look at the table's hottest keys and slow commands, lower its priority, limit it with quota.maxOpsPerSecond, or add nodes"
        : "add nodes, or limit tables with quota.maxOpsPerSecond",
      nodes: [name],
      tables: table ? [table.name] : [],
      figures: [`busy ${busyPercent} % of the time`],
    });
  });
}

export function findUnevenRanges({ tables }: RuleInput): Finding[] {
  return tables.flatMap(({ name, unevenRanges = [] }) =>
    unevenRanges.flatMap(({ kind, slot }) => {
      if (kind !== "RangeTooLarge" && kind !== "RangeTooHot") return [];
      return makeFinding(kind, {
        title: `Table ${name} has a range that is too ${kind === "RangeTooLarge" ? "large" : "hot"}`,
        ...explainUneven(kind, name, `the range in slot ${slot}`),
        tables: [name],
      });
    }),
  );
}

/**
 * Returns the text and remedy of the finding for a key range that is too large or too hot. Neither quotes a key of the table.
 * @param range how the text refers to the range, such as "the range in slot 3".
 */
export function explainUneven(kind: "RangeTooLarge" | "RangeTooHot", table: string, range: string): Explanation {
  const restore = "restore the table into a new one with those (docs/operations/ranges.md)";
  if (kind === "RangeTooLarge") {
    const remedy = `\`pika ranges ${table}\` proposes even split keys; ${restore}`;
    return { text: `${range} is far larger than the others`, remedy };
  }
  return {
    text: `${range} gets far more commands than the others`,
    remedy: `\`pika status --table ${table}\` shows the hottest keys; if many keys share the load, choose split keys inside that range, and ${restore}`,
  };
}
