import { expect, test } from "vitest";
import { findDurationBucket } from "../../../../node/base/durations.ts";
import { CommandCounts, rowOfKind } from "../../../../node/calls/command-counts.ts";
import { TrafficMeter } from "../../../../node/member/insight/traffic-meter.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { TrafficSum } from "../../../../operator/manager/insight/core/traffic.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";

test("the traffic meter reports the commands since its last measurement, unless that was long ago", async () => {
  const clock = new VirtualClock();
  const counts = new CommandCounts();
  const lookups = { hits: 0, misses: 0 };
  const meter = new TrafficMeter({
    clock,
    totals: counts,
    tables: () => [
      { id: tableId(1), counts },
      { id: tableId(2), counts: new CommandCounts() },
    ],
    lookupsOf: (table) => (table === 1 ? lookups : { hits: 0, misses: 0 }),
    clientsByTable: () => new Map([[tableId(1), 3]]),
  });
  const send = (count: number, elapsedMs: number): void => {
    for (let i = 0; i < count; i++) counts.add(rowOfKind("read"), findDurationBucket(elapsedMs), elapsedMs);
    lookups.hits += count;
  };
  const measure = async (meanwhile = () => {}) => {
    const measuring = meter.measure(new AbortController().signal);
    meanwhile();
    clock.advance(250);
    const { tables, total, elapsedMs } = await measuring;
    expect(tables).toEqual([[1, total]]);
    return new TrafficSum().add(total, elapsedMs).traffic;
  };
  send(1000, 1);
  expect(await measure(() => send(5, 1))).toMatchObject({ commandsPerSecond: 20, hitsPerSecond: 20, clients: 3 });
  send(980, 0.75);
  send(20, 40);
  for (const reason of ["command", "redirect"] as const) counts.addError(reason);
  clock.advance(1000);
  const latencyMs = { p50: 0.755, p99: 37.5, p999: expect.closeTo(48.75, 0) };
  expect(await measure()).toMatchObject({ commandsPerSecond: 1000, errorsPerSecond: 1, latencyMs });
  send(1000, 1);
  clock.advance(60_000);
  expect(await measure()).toMatchObject({ commandsPerSecond: 0, latencyMs: null });
});
