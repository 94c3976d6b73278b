/** The view of one table. */

import { pluralize } from "../../../node/base/text/count-of.ts";
import { formatSize } from "../../../node/base/text/sizes.ts";
import type { QuotaView, SlotMap, TableRow, TableView } from "../../api/views.ts";
import { ManifestButton } from "../actions/buttons.tsx";
import { countOf, formatBytes, formatRate, formatUsage, formatWhole, NOT_REPORTED } from "../core/format.ts";
import { eventsLink } from "../core/route.ts";
import { countStates, summarizeFigures } from "../core/slot-grid.ts";
import { Backup } from "../parts/backup.tsx";
import { Charts, UsageCharts } from "../parts/charts.tsx";
import { Badge, Card, Empty, Fact, NoPassword } from "../parts/elements.tsx";
import { HealthPanel } from "../parts/health.tsx";
import { Limit } from "../parts/limit.tsx";
import { Moves } from "../parts/moves.tsx";
import { ThreadShares } from "../parts/thread-shares.tsx";
import { HotKeys, LargeKeys, SlowCommands } from "./keys.tsx";
import { Ranges } from "./ranges.tsx";
import { openSlot, SlotMapCard } from "./slot-map.tsx";
import { Standby } from "./standby.tsx";
import { Users } from "./users.tsx";

export function TablePage({ view }: { view: TableView }) {
  const { table } = view;
  const facts = [
    countOf(table.slots, "slot"),
    countOf(table.replicas, "replica"),
    table.mode,
    ...(table.writes === null ? [] : [table.writes]),
    ...(table.modules.length === 0 ? [] : [`modules: ${table.modules.join(", ")}`]),
    ...formatUsage(table),
  ];
  const tools = (
    <a class="button" href={eventsLink({ table: table.name })}>
      Show events
    </a>
  );
  return (
    <>
      <HealthPanel
        health={view.health}
        problems={view.problems}
        facts={facts}
        mark={!table.hasPassword && <NoPassword />}
        tools={tools}
      />
      {table.standby && <Standby standby={table.standby} />}
      <Charts history={view.history} scope="table" />
      <UsageCharts view={view} />
      {view.slots?.state.length ? (
        <SlotMapCard map={view.slots} nodes={view.nodes} />
      ) : (
        <Card title="Slots">
          <Empty title="No slots to show">
            The table is not placed yet, or the managers have not reported its slots.
          </Empty>
        </Card>
      )}
      <Ranges table={table.name} slots={table.slots} view={view.ranges} />
      <Moves moves={view.moves} />
      <div class="columns three">
        <Replication table={table} map={view.slots} />
        <Quota table={table} quota={view.quota} />
        <Backup backup={view.backup} nowMs={view.nowMs} table={table.name} />
      </div>
      <ThreadShares by="Node" shares={view.threadShares} note={`Priority ${table.priority}`} />
      <Users table={table} users={view.users} />
      <div class="columns">
        <HotKeys keys={view.hotKeys} />
        <LargeKeys keys={view.largeKeys} />
      </div>
      <SlowCommands commands={view.slowCommands} />
    </>
  );
}

function Replication({ table, map }: { table: TableRow; map: SlotMap | null }) {
  const all = { first: 0, end: map?.state.length ?? 0 };
  const states = map && countStates(map, all);
  const lag = map && summarizeFigures(map.lagEntries, all);
  const tools = (
    <>
      <ManifestButton change={{ kind: "mode", table: table.name, mode: table.mode.replace("becoming ", "") }} isSmall />
      <ManifestButton change={{ kind: "replicas", table: table.name, replicas: table.replicas }} isSmall />
    </>
  );
  return (
    <Card title="Replication" tools={tools}>
      <div class="card-body">
        <p class="reading">
          <b>{formatWhole(table.lagEntries)}</b>
          {table.replicas === 1
            ? "This table has no followers."
            : `${pluralize(table.lagEntries ?? 0, "entry")} of lag on the slowest follower`}
          {lag && lag.highest > 0 && (
            <button type="button" class="link" onClick={() => openSlot(lag.slot)}>
              slot {lag.slot}
            </button>
          )}
        </p>
        <dl class="facts">
          <Fact name="Healthy slots">{formatWhole(states?.ok ?? null)}</Fact>
          <Fact name="Moving">{formatWhole(states?.moving ?? null)}</Fact>
          <Fact name="Degraded">{formatWhole(states?.degraded ?? null)}</Fact>
          <Fact name="Offline">{formatWhole(states?.offline ?? null)}</Fact>
        </dl>
      </div>
    </Card>
  );
}

function describePolicy(policy: string): string {
  if (policy === "noeviction") return policy;
  return `${policy}: deletes ${policy.startsWith("volatile-") ? "keys with an expiry" : "keys"} at the size limit`;
}

function Quota({ table, quota }: { table: TableRow; quota: QuotaView | null }) {
  const change = {
    kind: "quota",
    table: table.name,
    maxBytes: quota === null ? "10Gi" : quota.maxBytes === null ? undefined : formatSize(quota.maxBytes),
    maxOpsPerSecond: quota?.maxOpsPerSecond ?? undefined,
    evictionPolicy: quota?.maxBytes ? quota.evictionPolicy : undefined,
  } as const;
  // A quota measures the command rate only if it has `maxOpsPerSecond`. Otherwise use the table's own rate.
  const opsPerSecond = quota?.maxOpsPerSecond ? quota.opsPerSecond : table.opsPerSecond;
  const state = quota?.isFull ? "full" : quota?.isThrottled ? "throttled" : null;
  return (
    <Card
      title="Quota"
      note={state && <Badge level={state === "full" ? "error" : "warning"} text={state} />}
      tools={<ManifestButton change={change} isSmall />}
    >
      {quota === null ? (
        <Empty title="This table has no quota">
          It can use all the disk of its nodes, and all the time that other tables leave.
        </Empty>
      ) : (
        <div class="card-body">
          <Limit
            name="Size"
            used={quota.usedBytes}
            mark={table.countMark}
            limit={quota.maxBytes}
            level={table.quotaLevel}
            format={formatBytes}
            withoutLimit="no limit"
          />
          <Limit
            name="Commands"
            used={opsPerSecond}
            limit={quota.maxOpsPerSecond}
            level={quota.isThrottled ? "warning" : "info"}
            format={formatRate}
            withoutLimit="no limit"
          />
          <dl class="facts">
            <Fact name="Eviction policy">{describePolicy(quota.evictionPolicy)}</Fact>
            {quota.verifiedPercent !== null && (
              <Fact name="Size verified">{`${quota.verifiedPercent}%. Only verified data cause evictions.`}</Fact>
            )}
            <Fact name="Evicted keys">
              {quota.evictedKeys === null ? NOT_REPORTED : formatWhole(quota.evictedKeys)}
            </Fact>
            <Fact name="Connections at each node">
              {quota.maxConnections === null ? "No limit" : `At most ${formatWhole(quota.maxConnections)}`}
            </Fact>
          </dl>
        </div>
      )}
    </Card>
  );
}
