import { expect, it } from "vitest";
import { LatencyEvents, MAX_SAMPLES } from "../../../../node/clients/admin/latency-events.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { startThreeNodes } from "../../../support/nodes/server-harness.ts";
import { waitFor } from "../../../support/wait-for.ts";

it("the latency monitor keeps each second's worst sample that reaches the threshold, and the all-time maximum", async () => {
  const clock = new VirtualClock();
  const events = new LatencyEvents(clock);
  const series = () =>
    events
      .viewOf(() => tableId(1))
      .list()
      .get("command");
  events.thresholdMs = 10;
  events.add(tableId(1), "command", 9.9);
  events.add(tableId(2), "command", 50);
  expect(series()).toBeUndefined();
  for (const ms of [20, 30.5, 10]) events.add(tableId(1), "command", ms);
  expect(series()?.samples.map(({ durationMs }) => durationMs)).toEqual([30]);
  for (let i = 0; i < MAX_SAMPLES; i++) {
    await clock.advance(1000);
    events.add(tableId(1), "command", 10);
  }
  expect(series()?.samples.map(({ durationMs }) => durationMs)).toEqual(Array(MAX_SAMPLES).fill(10));
  expect(series()?.worstMs).toBe(30);
});

it("LATENCY reports a command that waited for its leader, even when the slow log is off", async () => {
  const clock = new VirtualClock();
  const cluster = await startThreeNodes({ clock, server: { slowLogMicros: -1 } });
  const client = await cluster.client(0, "AUTH admin root", "CONFIG SET latency-monitor-threshold 100");
  const release = cluster.links.hold("answers");
  const read = client.call("GET c");
  await waitFor(() => cluster.links.arrived.includes("GET"));
  await clock.advance(250);
  release();
  await read;
  const seconds = Math.floor(clock.wallMs() / 1000);
  expect(await client.pipeline("LATENCY LATEST", "LATENCY HISTORY fast-command", "SLOWLOG LEN")).toEqual([
    [["fast-command", seconds, 250, 250]],
    [[seconds, 250]],
    0,
  ]);
  expect(await client.call("LATENCY GRAPH fast-command")).toMatch(/^fast-command - high 250 ms.*\n#\n\n0\ns\n$/s);
  expect(await client.call("LATENCY DOCTOR")).toContain("fast-command: 1 latency spikes");
  expect(await client.pipeline("LATENCY RESET other", "LATENCY RESET", "LATENCY LATEST")).toEqual([0, 1, []]);
});
