import * as fc from "fast-check";
import { type TableId, tableId } from "../../../../node/meta/ids.ts";
import { type MonitorMessage, monitorCodec } from "../../../../node/wire/bus/monitor.ts";
import { type TrackingMessage, trackingCodec } from "../../../../node/wire/bus/tracking.ts";
import { anyBytes, anyU32, anyU64, describeCodec } from "../../../support/replication/codec-suite.ts";

const table = anyU32.map((id) => id as TableId);

describeCodec<TrackingMessage>({
  name: "tracking",
  codec: trackingCodec,
  golden: {
    message: { kind: "read", table: tableId(1), id: 0, names: ["k"] },
    hex: "01 00000001 0000000000000000 01 016b",
  },
  arbitrary: fc.record({
    kind: fc.constantFrom("begin", "changed", "lost", "redirect", "gone"),
    table,
    id: anyU64,
    names: fc.array(
      anyBytes.map((bytes) => bytes.toString("latin1")),
      { maxLength: 5 },
    ),
  }),
});

const line = fc.record({ table, micros: anyU64, database: fc.nat(15), source: fc.string(), command: fc.string() });

describeCodec<MonitorMessage>({
  name: "monitor",
  codec: monitorCodec,
  golden: { message: { kind: "interest", isAdmin: false, tables: [tableId(7)] }, hex: "01 00 01 00000007" },
  arbitrary: fc.oneof(
    fc.constant({ kind: "none" as const }),
    fc.record({ kind: fc.constant("interest" as const), isAdmin: fc.boolean(), tables: fc.array(table) }),
    fc.record({ kind: fc.constant("lines" as const), lines: fc.array(line, { maxLength: 3 }) }),
  ),
});
