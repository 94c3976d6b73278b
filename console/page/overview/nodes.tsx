/** The list of nodes. It groups them by zone and machine, so that the nodes of a failure domain are adjacent. */

import type { ComponentChildren } from "preact";
import type { NodeView, Severity } from "../../api/views.ts";
import { ManifestButton } from "../actions/buttons.tsx";
import { formatBytes, formatCount, formatLatency, formatShare, formatWhole } from "../core/format.ts";
import { CONDITION_LEVELS, describeHandOver, judgeDisk, judgeMemory } from "../core/node-levels.ts";
import { NodeActions } from "../node/node-actions.tsx";
import { Badge, Bar, Card, Empty } from "../parts/elements.tsx";
import { Icon } from "../parts/icon.tsx";
import { NodeLink } from "../parts/node-link.tsx";

const FIGURES: readonly {
  readonly title: string;
  readonly className: string;
  readonly of: (node: NodeView) => string;
}[] = [
  { title: "Leads", className: "number", of: (node) => formatWhole(node.leads) },
  { title: "Replicas", className: "number wide-only", of: (node) => formatWhole(node.replicas) },
  { title: "Ops/s", className: "number", of: (node) => formatCount(node.opsPerSecond) },
  { title: "p99", className: "number wide-only", of: (node) => formatLatency(node.p99Ms) },
  {
    title: "Thread",
    className: "number wide-only",
    of: (node) => formatShare(node.busyPercent === null ? null : node.busyPercent / 100),
  },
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
        <table class="grid stacked node-list">
          <thead>
            <tr>
              {isPlaced && <th scope="col">Zone and machine</th>}
              <th scope="col">Node</th>
              <th scope="col" class="state">
                State
              </th>
              {FIGURES.map(({ title, className }) => (
                <th key={title} scope="col" class={className}>
                  {title}
                </th>
              ))}
              <th scope="col" class="number">
                Memory
              </th>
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
        <p title={zone}>
          <Icon name="zone" /> Zone {zone}
        </p>
      )}
      {machine !== null && (
        <p class="muted fine" title={machine}>
          <Icon name="machine" /> {machine}
        </p>
      )}
    </th>
  );
}

function NodeRow({ node, place }: { node: NodeView; place: ComponentChildren }) {
  const level = CONDITION_LEVELS[node.condition];
  return (
    <tr class={level === "error" ? "failed" : ""}>
      {place}
      <th scope="row" class="name-cell">
        <NodeLink name={node.name} />
        <p class="muted fine">{node.engine === null ? node.version : `${node.version} · ${node.engine}`}</p>
      </th>
      <td data-label="State" title={node.blockage ?? undefined}>
        <Badge level={level} text={node.condition} />
        {node.isDraining && <p class="muted fine">draining</p>}
        {node.areLeadersEvicted && <p class="muted fine">{describeHandOver(node)}</p>}
      </td>
      {FIGURES.map(({ title, className, of }) => (
        <td key={title} class={className} data-label={title}>
          {of(node)}
        </td>
      ))}
      <Use label="Memory" bytes={node.memoryBytes} limit={node.memoryLimitBytes} level={judgeMemory(node)} />
      <Use
        label="Disk"
        bytes={node.diskBytes}
        limit={node.diskLimitBytes}
        level={judgeDisk(node)}
        note={node.diskForecast}
      />
      <td class="row-tools">
        <div class="button-row">
          <NodeActions node={node} isSmall />
        </div>
      </td>
    </tr>
  );
}

function Use(props: {
  label: string;
  bytes: number | null;
  limit: number | null;
  level: Severity;
  note?: string | null;
}) {
  const { bytes, limit } = props;
  return (
    <td class="number use" data-label={props.label}>
      {formatBytes(bytes)}
      {bytes !== null && limit ? (
        <>
          <p class="muted fine">of {formatBytes(limit)}</p>
          <Bar share={bytes / limit} level={props.level} />
        </>
      ) : null}
      {props.note ? <p class="muted fine">{props.note}</p> : null}
    </td>
  );
}
