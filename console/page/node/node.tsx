/** The view of one node. */

import type { EventView, HoldingView, NodePageView, NodeView } from "../../api/views.ts";
import {
  capitalize,
  countOf,
  formatBytes,
  formatLatency,
  formatRate,
  formatShare,
  formatWhole,
  NOT_REPORTED,
} from "../core/format.ts";
import { CONDITION_LEVELS, describeHandOver, judgeDisk, judgeMemory } from "../core/node-levels.ts";
import { eventsLink, tableLink } from "../core/route.ts";
import { EventList } from "../events/event-list.tsx";
import { Charts } from "../parts/charts.tsx";
import { Badge, Card, Empty, Fact } from "../parts/elements.tsx";
import { HealthPanel } from "../parts/health.tsx";
import { Limit } from "../parts/limit.tsx";
import { usePages } from "../parts/pages.tsx";
import { ThreadShares } from "../parts/thread-shares.tsx";
import { NodeActions } from "./node-actions.tsx";

const PAGE_SIZE = 10;
/** The managers list at most this many tables for one node. */
const MAX_HOLDINGS = 100;

export function NodePage({ view }: { view: NodePageView }) {
  const { node, health, problems, history } = view;
  const events = <Events node={view.name} events={view.events} nowMs={view.nowMs} />;
  if (node === null || history === null) {
    const tools = (
      <a class="button" href="#/">
        Show all nodes
      </a>
    );
    return (
      <>
        <HealthPanel health={health} problems={problems} facts={[]} tools={tools} />
        {events}
      </>
    );
  }
  const facts = [`leads ${countOf(node.leads, "slot")}`, `follows ${formatWhole(node.replicas - node.leads)}`];
  return (
    <>
      <HealthPanel health={health} problems={problems} facts={facts} tools={<NodeActions node={node} />} />
      <Charts history={history} scope="node" />
      <div class="columns">
        <Resources node={node} />
        <Details node={node} />
      </div>
      <ThreadShares by="Table" shares={view.threadShares} />
      <Holdings node={node} holdings={view.holdings} />
      {events}
    </>
  );
}

function Resources({ node }: { node: NodeView }) {
  const { clients, busyPercent, diskReadsPerSecond, diskReadMs, cacheHitPercent } = node;
  const bytes = { format: formatBytes, withoutLimit: "limit not reported" };
  return (
    <Card title="Resources">
      <div class="card-body">
        <Limit
          name="Memory"
          used={node.memoryBytes}
          limit={node.memoryLimitBytes}
          level={judgeMemory(node)}
          {...bytes}
        />
        <Limit name="Disk" used={node.diskBytes} limit={node.diskLimitBytes} level={judgeDisk(node)} {...bytes} />
        <dl class="facts">
          {node.diskForecast !== null && <Fact name="Disk at the present rate">{capitalize(node.diskForecast)}</Fact>}
          <Fact name="Clients">{clients === null ? NOT_REPORTED : formatWhole(clients)}</Fact>
          <Fact name="Thread use, last minute">
            {busyPercent === null ? NOT_REPORTED : formatShare(busyPercent / 100)}
          </Fact>
        </dl>
        <dl class="facts">
          <Fact name="Cache hit rate">{formatShare(cacheHitPercent === null ? null : cacheHitPercent / 100)}</Fact>
          <Fact name="Disk reads">{diskReadsPerSecond === null ? NOT_REPORTED : formatRate(diskReadsPerSecond)}</Fact>
          <Fact name="Read latency">{formatLatency(diskReadMs)}</Fact>
        </dl>
      </div>
    </Card>
  );
}

function Details({ node }: { node: NodeView }) {
  const states = (
    <>
      <Badge level={CONDITION_LEVELS[node.condition]} text={node.condition} />
      {node.isDraining && <span class="chip">draining</span>}
      {node.areLeadersEvicted && <span class="chip">{describeHandOver(node)}</span>}
    </>
  );
  return (
    <Card title="Details" tools={states}>
      <div class="card-body">
        {node.blockage !== null && <p>{capitalize(node.blockage)}.</p>}
        <dl class="facts">
          <Fact name="Version">{node.version}</Fact>
          <Fact name="Engine">{node.engine ?? NOT_REPORTED}</Fact>
          <Fact name="Zone">{node.zone ?? "None"}</Fact>
          <Fact name="Machine">{node.machine ?? NOT_REPORTED}</Fact>
        </dl>
        <dl class="facts">
          <Fact name="Client address">{node.address}</Fact>
          <Fact name="Id">{node.id}</Fact>
        </dl>
      </div>
    </Card>
  );
}

function Holdings({ node, holdings }: { node: NodeView; holdings: readonly HoldingView[] | null }) {
  const { shown, pager } = usePages(holdings ?? [], PAGE_SIZE);
  const listed = holdings?.reduce((sum, { leads, follows }) => sum + leads + follows, 0) ?? 0;
  const isCut = holdings !== null && holdings.length >= MAX_HOLDINGS && listed < node.replicas;
  const note = isCut
    ? `The ${holdings.length} tables with most replicas here. Others have ${formatWhole(node.replicas - listed)} more.`
    : holdings && countOf(holdings.length, "table");
  return (
    <Card title="Slots" note={note}>
      {holdings === null && <Empty title={NOT_REPORTED} />}
      {holdings?.length === 0 && <Empty title="This node holds no slots" />}
      {shown.length > 0 && (
        <table class="grid">
          <thead>
            <tr>
              <th scope="col">Table</th>
              {["Leads", "Follows", "Only here"].map((heading) => (
                <th key={heading} scope="col" class="number">
                  {heading}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {shown.map(({ table, leads, follows, unreplicated }) => (
              <tr key={table}>
                <th scope="row" class="fill">
                  <a href={tableLink(table)}>{table}</a>
                </th>
                {[leads, follows, unreplicated].map((count, index) => (
                  <td key={index} class={count > 0 ? "number" : "number muted"}>
                    {formatWhole(count)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      )}
      {pager}
    </Card>
  );
}

function Events({ node, events, nowMs }: { node: string; events: readonly EventView[] | null; nowMs: number }) {
  const { shown, pager } = usePages(events ?? [], PAGE_SIZE);
  const tools = (
    <a class="button small" href={eventsLink({ node })}>
      Show on the time line
    </a>
  );
  return (
    <Card title="Events" note={events && countOf(events.length, "event")} tools={tools}>
      {events === null && <Empty title={NOT_REPORTED}>A note at the end of this page says why.</Empty>}
      {events?.length === 0 && <Empty title="No recent events" />}
      <EventList events={shown} nowMs={nowMs} />
      {pager}
    </Card>
  );
}
