/** The nodes, grouped by zone and machine, so that what fails together stands together. */

import type { ComponentChildren } from "preact";
import type { HealthLevel, NodeCondition, NodeView } from "../../api/views.ts";
import { ActionButton, ManifestButton } from "../actions/buttons.tsx";
import { formatBytes, formatCount, formatLatency, formatShare, formatWhole } from "../core/format.ts";
import { eventsLink } from "../core/route.ts";
import { Badge, Bar, Card, Empty } from "../parts/elements.tsx";
import { Icon } from "../parts/icon.tsx";

const LEVELS: Readonly<Record<NodeCondition, HealthLevel>> = {
  ready: "ok",
  starting: "warning",
  unreachable: "error",
  down: "error",
  unknown: "unknown",
};

const FIGURES: readonly { readonly title: string; readonly look: string; readonly of: (node: NodeView) => string }[] = [
  { title: "Leads", look: "number", of: (node) => formatWhole(node.leads) },
  { title: "Replicas", look: "number wide-only", of: (node) => formatWhole(node.replicas) },
  { title: "Ops/s", look: "number", of: (node) => formatCount(node.opsPerSecond) },
  { title: "p99", look: "number wide-only", of: (node) => formatLatency(node.p99Ms) },
  {
    title: "Busy",
    look: "number wide-only",
    of: (node) => formatShare(node.busyPercent === null ? null : node.busyPercent / 100),
  },
  { title: "Memory", look: "number", of: (node) => formatBytes(node.memoryBytes) },
];

export function Nodes({ nodes, desired }: { nodes: readonly NodeView[]; desired: number | null }) {
  const ready = nodes.filter(({ condition }) => condition === "ready").length;
  const goal = desired === null || desired === nodes.length ? "" : `, ${desired} desired`;
  const isPlaced = nodes.some(({ zone, machine }) => zone !== null || machine !== null);
  const tools = <ManifestButton change={{ kind: "nodes", count: desired ?? nodes.length }} isSmall />;
  return (
    <Card title="Nodes" note={`${ready} of ${nodes.length} ready${goal}`} tools={tools}>
      {nodes.length === 0 ? (
        <Empty title="No nodes">A node appears here once it has registered with the managers.</Empty>
      ) : (
        <table class="grid node-list">
          <thead>
            <tr>
              {isPlaced && <th scope="col">Zone and machine</th>}
              <th scope="col">Node</th>
              <th scope="col" class="state">
                State
              </th>
              {FIGURES.map(({ title, look }) => (
                <th key={title} scope="col" class={look}>
                  {title}
                </th>
              ))}
              <th scope="col" class="number">
                Disk
              </th>
              <th scope="col">
                <span class="unseen">Actions</span>
              </th>
            </tr>
          </thead>
          {[...Map.groupBy(nodes, ({ zone, machine }) => `${zone}/${machine}`)].map(([place, group]) => (
            <tbody key={place}>
              {group.map((node, index) => (
                <NodeRow
                  key={node.id}
                  node={node}
                  place={isPlaced && index === 0 && <Place node={node} rows={group.length} />}
                />
              ))}
            </tbody>
          ))}
        </table>
      )}
    </Card>
  );
}

function Place({ node: { zone, machine }, rows }: { node: NodeView; rows: number }) {
  return (
    <th scope="rowgroup" rowSpan={rows} class="place">
      {zone !== null && (
        <p>
          <Icon name="zone" /> Zone {zone}
        </p>
      )}
      {machine !== null && (
        <p class="muted fine">
          <Icon name="machine" /> {machine}
        </p>
      )}
    </th>
  );
}

function NodeRow({ node, place }: { node: NodeView; place: ComponentChildren }) {
  const { name, diskBytes, diskLimitBytes } = node;
  const level = LEVELS[node.condition];
  return (
    <tr class={level === "error" ? "failed" : ""}>
      {place}
      <th scope="row">
        <a href={eventsLink({ node: name })} title={`Listens on ${node.address}. Show its events.`}>
          {name}
        </a>
        <p class="muted fine">{node.engine === null ? node.version : `${node.version} · ${node.engine}`}</p>
      </th>
      <td>
        <Badge level={level} text={node.condition} />
        {node.isDraining && <p class="muted fine">draining</p>}
        {node.areLeadersEvicted && <p class="muted fine">leaders evicted</p>}
      </td>
      {FIGURES.map(({ title, look, of }) => (
        <td key={title} class={look}>
          {of(node)}
        </td>
      ))}
      <td class="number disk">
        {formatBytes(diskBytes)}
        {diskBytes !== null && diskLimitBytes ? (
          <>
            <span class="muted wide-only"> of {formatBytes(diskLimitBytes)}</span>
            <Bar share={diskBytes / diskLimitBytes} isLimit />
          </>
        ) : null}
      </td>
      <td class="row-tools">
        <div class="button-row">
          <ActionButton action={{ kind: node.areLeadersEvicted ? "undoHandOver" : "handOver", node: name }} isSmall />
          <ActionButton action={{ kind: node.isDraining ? "undoDrain" : "drain", node: name }} isSmall />
        </div>
      </td>
    </tr>
  );
}
