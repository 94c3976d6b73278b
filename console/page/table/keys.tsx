/** A table's hottest and largest keys, and its slow commands. Keys and arguments are rendered only as text, never as HTML. */

import type { ComponentChildren } from "preact";
import type { HotKeyView, KeyView, LargeKeyView, SlowCommandView } from "../../api/views.ts";
import { formatArguments, formatBytes, formatLatency, formatMoment, formatRate, NOT_REPORTED } from "../core/format.ts";
import { Card, Empty, Share, Verbatim } from "../parts/elements.tsx";
import { NodeLink } from "../parts/node-link.tsx";
import { usePages } from "../parts/pages.tsx";
import { openSlot } from "./slot-map.tsx";

const PAGE_SIZE = 8;

function Listing<T>(props: {
  title: string;
  note: string;
  /** The rows to show, or null if the cluster has not reported them. */
  items: readonly T[] | null;
  whenEmpty: string;
  /** The heading and the CSS class of each column. */
  columns: readonly (readonly [string, string])[];
  children: (item: T) => ComponentChildren;
}) {
  const { shown, pager } = usePages(props.items ?? [], PAGE_SIZE);
  return (
    <Card title={props.title} note={props.note}>
      {props.items === null && <Empty title={NOT_REPORTED}>A note at the end of this page says why.</Empty>}
      {props.items?.length === 0 && <Empty title="Nothing to show">{props.whenEmpty}</Empty>}
      {shown.length > 0 && (
        <table class="grid stacked">
          <thead>
            <tr>
              {props.columns.map(([heading, className]) => (
                <th key={heading} scope="col" class={className}>
                  {heading}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {shown.map((item, index) => (
              <tr key={index}>{props.children(item)}</tr>
            ))}
          </tbody>
        </table>
      )}
      {pager}
    </Card>
  );
}

function KeyCells({ item }: { item: KeyView }) {
  return (
    <>
      <td class="fill">
        <div class="key">
          {item.key === "" ? <span class="muted">empty name</span> : <Verbatim text={item.key} />}
          {item.isCut && <span class="chip">shortened</span>}
          {item.database !== 0 && <span class="chip">db {item.database}</span>}
        </div>
      </td>
      <td class="number" data-label="Slot">
        <button type="button" class="link" aria-label={`Show slot ${item.slot}`} onClick={() => openSlot(item.slot)}>
          {item.slot}
        </button>
      </td>
    </>
  );
}

const KEY_COLUMNS = [
  ["Key", ""],
  ["Slot", "number"],
] as const;

export function HotKeys({ keys }: { keys: readonly HotKeyView[] | null }) {
  return (
    <Listing
      title="Hottest keys"
      note="Estimated from samples"
      items={keys}
      whenEmpty="Keys appear here while clients use them."
      columns={[...KEY_COLUMNS, ["Commands", "number"], ["Share", "number"]]}
    >
      {(item) => (
        <>
          <KeyCells item={item} />
          <td class="number" data-label="Commands">
            {formatRate(item.opsPerSecond)}
          </td>
          <td class="number" data-label="Share">
            <Share share={item.share} />
          </td>
        </>
      )}
    </Listing>
  );
}

export function LargeKeys({ keys }: { keys: readonly LargeKeyView[] | null }) {
  return (
    <Listing
      title="Largest keys"
      note="Estimated from samples"
      items={keys}
      whenEmpty="Large keys appear here once clients have used them."
      columns={[...KEY_COLUMNS, ["Type", ""], ["Size", "number"]]}
    >
      {(item) => (
        <>
          <KeyCells item={item} />
          <td class="muted" data-label="Type">
            {item.type}
          </td>
          <td class="number" data-label="Size">
            {formatBytes(item.bytes)}
          </td>
        </>
      )}
    </Listing>
  );
}

export function SlowCommands({ commands }: { commands: readonly SlowCommandView[] | null }) {
  return (
    <Listing
      title="Slow commands"
      note="From the slow logs of all nodes"
      items={commands}
      whenEmpty="No command of this table is in a slow log."
      columns={[
        ["Time", ""],
        ["Duration", "number"],
        ["Command", ""],
        ["Node", ""],
        ["Client", "wide-only"],
      ]}
    >
      {(item) => (
        <>
          <td class="muted">{formatMoment(item.atMs)}</td>
          <td class="number strong">{formatLatency(item.durationMs)}</td>
          <td class="fill">
            <Verbatim text={formatArguments(item.args)} />
          </td>
          <td class="name-cell" data-label="Node">
            <NodeLink name={item.node} />
          </td>
          <td class="muted wide-only name-cell">
            <Verbatim text={item.client} />
          </td>
        </>
      )}
    </Listing>
  );
}
