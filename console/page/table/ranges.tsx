/** A table's ranges and the state of its ordered index. Range bounds are users' keys, so they are rendered only as text. */

import type { IndexView, RangesView, RangeView } from "../../api/views.ts";
import { ProposalButton } from "../actions/buttons.tsx";
import { countOf, formatBytes, formatCount, formatRate, formatShare, NOT_REPORTED } from "../core/format.ts";
import { Badge, Bar, Card, Empty, Verbatim } from "../parts/elements.tsx";
import { NodeLink, NodeLinks } from "../parts/node-link.tsx";
import { usePages } from "../parts/pages.tsx";
import { openSlot } from "./slot-map.tsx";

const PAGE_SIZE = 16;
const DEFAULT_COUNT = 16;
const INDEX_BADGES = {
  ready: { level: "ok", text: "Ordered index ready" },
  building: { level: "info", text: "Building the ordered index" },
  unknown: { level: "unknown", text: "Ordered index not known yet" },
} as const;

export function Ranges({ table, slots, view }: { table: string; slots: number; view: RangesView }) {
  const { distribution, ranges, index } = view;
  const isHash = distribution === "Hash";
  const layout = isHash ? "None: this table spreads its keys by hash" : `${countOf(slots, "range")} in key order`;
  const tools = (
    <>
      {index ? <Badge {...INDEX_BADGES[index.state]} /> : <span class="chip">no ordered index</span>}
      <ProposalButton request={{ table, count: isHash ? DEFAULT_COUNT : slots, by: "bytes" }} />
    </>
  );
  return (
    <Card title="Ranges" note={layout} tools={tools}>
      {index?.state === "building" && <IndexProgress index={index} />}
      {ranges === null && <Empty title={NOT_REPORTED}>A note at the end of this page says why.</Empty>}
      {ranges !== null && ranges.length > 0 && <RangeList ranges={ranges} />}
    </Card>
  );
}

function IndexProgress({ index }: { index: IndexView }) {
  return (
    <div class="total-progress index-progress">
      <span class="muted">
        {index.readyReplicas} of {countOf(index.replicas, "replica")} complete
        {index.silentNodes.length > 0 && ", no report from "}
        <NodeLinks names={index.silentNodes} />
      </span>
      <progress aria-label="Build of the ordered index" max={100} value={index.percent} />
      <b>{formatShare(index.percent / 100)}</b>
    </div>
  );
}

function RangeList({ ranges }: { ranges: readonly RangeView[] }) {
  const { shown, pager } = usePages(ranges, PAGE_SIZE);
  const mostBytes = Math.max(1, ...ranges.map(({ bytes }) => bytes));
  const mostOps = Math.max(1, ...ranges.map(({ opsPerSecond }) => opsPerSecond));
  return (
    <>
      <table class="grid stacked ranges">
        <thead>
          <tr>
            {["From", "Below", "Slot", "Leader", "Keys", "Size", "Load"].map((heading) => (
              <th key={heading} scope="col" class={/From|Below|Leader/.test(heading) ? "" : "number"}>
                {heading}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {shown.map((range) => (
            <tr key={range.slot}>
              <Bound text={range.firstKey} open="the start" label="From" />
              <Bound text={range.endKey} open="the end" label="Below" />
              <td class="number" data-label="Slot">
                <button
                  type="button"
                  class="link"
                  aria-label={`Show slot ${range.slot}`}
                  onClick={() => openSlot(range.slot)}
                >
                  {range.slot}
                </button>
              </td>
              <td class="muted name-cell" data-label="Leader">
                {range.leader === null ? "none" : <NodeLink name={range.leader} />}
              </td>
              <td class="number" data-label="Keys">
                {formatCount(range.keys)}
              </td>
              <Figure
                label="Size"
                text={formatBytes(range.bytes)}
                share={range.bytes / mostBytes}
                warning={range.isTooLarge && "too large"}
              />
              <Figure
                label="Load"
                text={formatRate(range.opsPerSecond)}
                share={range.opsPerSecond / mostOps}
                warning={range.isTooHot && "too hot"}
              />
            </tr>
          ))}
        </tbody>
      </table>
      {pager}
    </>
  );
}

/** The table cell for one bound of a range. It shows the text `open` if the range is unbounded on that side. */
export function Bound({ text, open, label }: { text: string | null; open: string; label?: string }) {
  return (
    <td class="bound" data-label={label}>
      {text ? <Verbatim text={text} /> : <span class="muted">{open}</span>}
    </td>
  );
}

/** A table cell with one range's figure. Its bar is relative to the highest figure of all ranges. */
function Figure({
  label,
  text,
  share,
  warning,
}: {
  label: string;
  text: string;
  share: number;
  warning: string | false;
}) {
  return (
    <td class="number" data-label={label}>
      <div class="figure">
        {warning && <Badge level="warning" text={warning} />}
        <Bar share={share} />
        <span>{text}</span>
      </div>
    </td>
  );
}
