/** Implements NodeControl for one connection: the operations behind INFO, DEBUG, SHUTDOWN, WAIT and similar commands. */

import { getHeapSpaceStatistics, getHeapStatistics } from "node:v8";
import { Argv } from "../../base/argv.ts";
import type { Clock } from "../../base/clock.ts";
import { delay } from "../../base/clock.ts";
import type { Calls } from "../../calls/calls.ts";
import { commandNamed } from "../../commands/registry.ts";
import { DATABASE_COUNT } from "../../meta/tables/databases.ts";
import { isErrorReply } from "../../resp/reply-scan.ts";
import type { NodeTime } from "../../shard/time/node-time.ts";
import { readdressFollowers } from "../commands/cluster/announced-addresses.ts";
import { replicaLines } from "../commands/cluster/role.ts";
import type { NodeControl } from "../commands/session.ts";
import type { CommandPlan } from "../dispatch/command-plan.ts";
import { createSentinelView } from "../sentinel/masters.ts";
import { ReplicaWait } from "../state/replica-wait.ts";
import type { ClientSession } from "../state/session.ts";
import { type ZoneSource, zoneOf } from "./availability-zone.ts";
import type { InfoText, TableCounts } from "./info.ts";
import type { Saves } from "./saves.ts";
import type { Statistics } from "./statistics.ts";

export interface NodeControlDeps {
  readonly clock: Clock;
  readonly info: InfoText;
  readonly saves: Saves;
  readonly node: Pick<NodeControl, "setActiveExpiry" | "resetStatistics"> &
    ZoneSource & {
      readonly onShutdown: () => void;
      readonly compact?: NodeControl["compact"];
      readonly time?: Pick<NodeTime, "correct">;
    };
  readonly calls: Calls;
  readonly statistics: Statistics;
  readonly plans: () => Iterable<CommandPlan>;
}

export function createNodeControl(session: ClientSession, deps: NodeControlDeps): NodeControl {
  const { clock, info, node, saves, statistics } = deps;
  const waitReplicas: NodeControl["waitReplicas"] = (limits) => {
    const { access, written, lane, transaction } = session;
    const { table } = access;
    const writes = { slots: written.of(table.id), writeEpoch: lane.takeWriteEpoch() };
    session.wait = new ReplicaWait(clock, !transaction.isExecuting);
    return session.wait.run(limits, (asked, signal) => deps.calls.waits.wait(table, { ...asked, ...writes, signal }));
  };
  return {
    info: (sections) =>
      info.write(sections, {
        table: session.access.table,
        readsLocally: session.access.user?.readsLocally,
        isAdmin: session.access.isAdmin,
        countKeys: () => countKeys(session, deps),
        replication: (lines) => ({ ...readdressFollowers(session, lines), ...replicaLines(session) }),
      }),
    countKeys: async () => (await countKeys(session, deps))?.databases.reduce((sum, { all }) => sum + all, 0),
    infoLines: (section) => readdressFollowers(session, info.lines(section, session.access.table)),
    zone: () => zoneOf(node),
    sentinel: createSentinelView(deps.calls, session.access),
    latencies: () =>
      [...deps.plans()]
        .filter(({ callCount }) => callCount > 0)
        .map(({ command, callCount, latency }) => ({
          command: command.name,
          callCount,
          cumulative: latency.cumulative(),
        })),
    describeHeap,
    resetStatistics: () => {
      statistics.reset();
      node.resetStatistics();
      for (const plan of deps.plans()) plan.resetStatistics();
    },
    shutdown: () => node.onShutdown(),
    setActiveExpiry: (isOn) => node.setActiveExpiry(isOn),
    sleep: (durationMs) => delay(clock, durationMs),
    waitReplicas,
    now: () => {
      // Apply the same clock correction as key expiry does, because scripts compute absolute expiry times from TIME.
      const [wallMs, monotonicMs] = [clock.wallMs(), clock.monotonicMs()];
      const ms = Math.floor(node.time?.correct(wallMs, monotonicMs) ?? wallMs);
      return { ms, micros: Math.floor((monotonicMs % 1) * 1000) };
    },
    lastSaveSeconds: () => saves.lastSeconds(),
    save: () => saves.save(),
    saveInBackground: () => saves.saveInBackground(),
    compact: () => node.compact?.(),
  };
}

function describeHeap(): string {
  const spaces = getHeapSpaceStatistics().map((space) => [`${space.space_name} used`, space.space_used_size] as const);
  const lines = [...Object.entries(getHeapStatistics()), ...spaces];
  return `${lines.map(([name, value]) => `${name.replaceAll("_", " ")}: ${value}`).join("\n")}\n`;
}

/** How long INFO waits for the key counts. INFO must answer promptly even if a slot has no leader. */
const KEYS_WAIT_MS = 1000;

/**
 * Returns the cluster-wide key counts of the connection's table, by database.
 * Returns undefined if a leader fails or does not answer in time.
 */
async function countKeys(session: ClientSession, deps: NodeControlDeps): Promise<TableCounts | undefined> {
  const { isAuthenticated, table } = session.access;
  if (!isAuthenticated || !table.exists) return undefined;
  const { calls, clock } = deps;
  const argv = Argv.of("pika", "keyspace");
  const call = calls.split.callOf({ table, command: commandNamed("pika|keyspace"), argv, protocol: 2 });
  // The integers in the reply form one pair per database: the number of keys, then the number of keys with an expiry.
  // In an approximate table, the number of slots with inexact counts follows.
  const counted = calls.ask(call).then((reply) => {
    if (isErrorReply(reply)) return undefined;
    const numbers = reply.toString("latin1").split(":").slice(1).map(Number);
    const countsOf = (database: number) => ({
      all: numbers[2 * database] ?? 0,
      expiring: numbers[2 * database + 1] ?? 0,
    });
    const databases = Array.from({ length: DATABASE_COUNT }, (_, database) => countsOf(database));
    return { databases, isExact: (numbers[2 * DATABASE_COUNT] ?? Number(table.isApproximate)) === 0 };
  });
  // A timer instead of `delay`, because aborting that would create an error with a stack trace for every INFO.
  const late = Promise.withResolvers<undefined>();
  const timer = clock.after(KEYS_WAIT_MS, () => late.resolve(undefined));
  return await Promise.race([counted, late.promise]).finally(() => timer.cancel());
}
