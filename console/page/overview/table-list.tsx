/** The list of tables, with sorting and a filter. By default, tables with problems come first. */

import { formatFineShare } from "../../../node/base/text/format-share.ts";
import type { Overview, TableRow } from "../../api/views.ts";
import { countOf, formatBytes, formatCount, formatLatency, formatShare, formatWhole } from "../core/format.ts";
import { tableLink } from "../core/route.ts";
import { filterTables, parseOrder, type SortKey, sortTables, type TableOrder } from "../core/table-order.ts";
import { Badge, Card, Empty, NoPassword, Search, Share } from "../parts/elements.tsx";
import { Icon } from "../parts/icon.tsx";
import { usePages } from "../parts/pages.tsx";
import { route, setParams } from "../state/location.ts";

const COLUMNS: readonly { readonly key: SortKey; readonly title: string; readonly className: string }[] = [
  { key: "name", title: "Name", className: "name" },
  { key: "state", title: "State", className: "state" },
  { key: "ops", title: "Ops/s", className: "number" },
  { key: "errors", title: "Errors/s", className: "number" },
  { key: "p99", title: "p99", className: "number" },
  { key: "thread", title: "Thread", className: "number" },
  { key: "keys", title: "Keys", className: "number wide-only" },
  { key: "bytes", title: "Size", className: "number" },
  { key: "quota", title: "Quota", className: "number" },
  { key: "slots", title: "Slots × replicas", className: "number wide-only slots" },
];

/** Whether an empty list of tables means that there are none. A manager that rebuilds the metadata has yet to find them. */
export function areTablesKnown({ tables, health }: Overview): boolean {
  return tables.length > 0 || health.level !== "unknown";
}

export function TableList({ view, pageSize }: { view: Overview; pageSize: number }) {
  if (areTablesKnown(view)) return <KnownTables tables={view.tables} pageSize={pageSize} />;
  return (
    <Card title="Tables">
      <Empty title="The tables are not known">The managers have not reported them.</Empty>
    </Card>
  );
}

function KnownTables({ tables, pageSize }: { tables: readonly TableRow[]; pageSize: number }) {
  const { q = "", sort } = route.value.params;
  const order = parseOrder(sort);
  const rows = sortTables(filterTables(tables, q), order);
  const { shown, pager } = usePages(rows, pageSize, `${sort} ${q}`);
  const unhealthy = tables.filter(({ level }) => level === "warning" || level === "error").length;
  const note = countOf(tables.length, "table") + (unhealthy === 0 ? "" : `, ${formatWhole(unhealthy)} with problems`);
  const search = <Search label="Filter by name or state" value={q} onChange={(text) => setParams({ q: text })} />;
  return (
    <Card title="Tables" note={note} tools={(tables.length > 1 || q !== "") && search}>
      {tables.length === 0 && <Empty title="No tables">Apply a PikaTable that names this cluster.</Empty>}
      {tables.length > 0 && rows.length === 0 && (
        <Empty title="No table matches the filter">
          <button type="button" class="link" onClick={() => setParams({ q: "" })}>
            Clear the filter
          </button>
        </Empty>
      )}
      {rows.length > 0 && (
        <table class="grid stacked table-list">
          <thead>
            <tr>
              {COLUMNS.map((column) => (
                <Heading key={column.key} column={column} order={order} />
              ))}
            </tr>
          </thead>
          <tbody>
            {shown.map((row) => (
              <Row key={row.name} row={row} />
            ))}
          </tbody>
        </table>
      )}
      {pager}
    </Card>
  );
}

function Heading({
  column: { key, title, className },
  order,
}: {
  column: (typeof COLUMNS)[number];
  order: TableOrder;
}) {
  const isSorted = order.key === key;
  const direction = (key === "name") === order.isReversed ? "descending" : "ascending";
  return (
    <th scope="col" class={className} aria-sort={isSorted ? direction : undefined}>
      <button type="button" onClick={() => setParams({ sort: isSorted && !order.isReversed ? `-${key}` : key })}>
        {title}
        {isSorted && <Icon name={direction} />}
      </button>
    </th>
  );
}

function Row({ row }: { row: TableRow }) {
  const quietIfZero = (value: number | null) => (value ? "number" : "number muted");
  return (
    <tr>
      <th scope="row">
        <div class="chips">
          <a href={tableLink(row.name)} title={row.name}>
            {row.name}
          </a>
          {!row.hasPassword && <NoPassword />}
          {row.mode !== "synchronous" && <span class="chip">{row.mode}</span>}
          {row.writes !== null && <span class="chip">{row.writes}</span>}
          {row.priority !== "Normal" && <span class="chip">{row.priority.toLowerCase()} priority</span>}
          {row.movingSlots > 0 && <span class="chip">{formatWhole(row.movingSlots)} moving</span>}
        </div>
      </th>
      <td data-label="State">
        <Badge level={row.level} text={row.state} />
      </td>
      <td class={quietIfZero(row.opsPerSecond)} data-label="Ops/s">
        {formatCount(row.opsPerSecond)}
      </td>
      <td class={row.errorsPerSecond ? "number alarming" : "number muted"} data-label="Errors/s">
        {formatCount(row.errorsPerSecond)}
      </td>
      <td class={quietIfZero(row.p99Ms)} data-label="p99">
        {formatLatency(row.p99Ms)}
      </td>
      <td class={quietIfZero(row.threadShare)} data-label="Thread">
        {row.threadShare === null ? formatShare(null) : formatFineShare(row.threadShare)}
      </td>
      <td class={`${quietIfZero(row.keys)} wide-only`}>{row.countMark + formatCount(row.keys)}</td>
      <td class={quietIfZero(row.bytes)} data-label="Size">
        {row.countMark + formatBytes(row.bytes)}
      </td>
      <td class={row.quotaShare === null ? "number muted no-quota" : "number"} data-label="Quota">
        {row.quotaShare === null ? formatShare(null) : <Share share={row.quotaShare} level={row.quotaLevel} />}
      </td>
      <td class="number wide-only muted">
        {formatWhole(row.slots)} × {row.replicas}
      </td>
    </tr>
  );
}
