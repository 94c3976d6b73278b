import { expect, test } from "vitest";
import { replicaId } from "../../../node/meta/ids.ts";
import { type SetMark, withSetMark } from "../../../node/meta/topology/in-sync-set.ts";
import type { Channel } from "../../../node/replication/channel.ts";
import { CleanStop, type CleanStopDeps } from "../../../node/replication/stop/clean-stop.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { ScriptedTopology } from "../../support/nodes/scripted-topology.ts";
import { TABLE } from "../../support/storage/test-log.ts";
import { nodeIdOf } from "../../support/topology-arbitrary.ts";

const [LEADER, SELF] = [nodeIdOf(1), nodeIdOf(2)];

/** Begins the stop of a follower that is a set member, long after its announcement. */
async function beginStop() {
  const [clock, source] = [new VirtualClock(), new ScriptedTopology()];
  const mark = (own: SetMark) => {
    const replicas = [
      withSetMark({ id: replicaId(1), node: LEADER }, "member"),
      withSetMark({ id: replicaId(2), node: SELF }, own),
    ];
    source.replace({ assignments: new Map([[TABLE, [{ term: 1, leader: 0, replicas }]]]) });
  };
  const stop = new CleanStop({
    self: SELF,
    clock,
    source,
    host: { lease: { surrender() {} }, find: () => undefined },
    leader: { lags: () => [], onProgress: () => () => {} },
    own: { startId: "start" },
  } as unknown as CleanStopDeps);
  const channel = { peer: LEADER, send() {} } as unknown as Channel;
  mark("member");
  stop.dialled.onOpen(channel);
  stop.announce();
  await clock.advanceAsync(5000);
  let isDrained = false;
  void stop.drain().then(() => {
    isDrained = true;
  });
  const isDrainedAfter = async (ms: number) => {
    await clock.advanceAsync(ms);
    return isDrained;
  };
  return { stop, channel, mark, isDrainedAfter };
}

test.each<[string, (parts: Awaited<ReturnType<typeof beginStop>>) => unknown]>([
  ["its drop arrives", ({ mark }) => mark("out")],
  ["its leader stops too", ({ stop, channel }) => stop.accepted.handlers.stopping(channel, 0, { isDrained: true })],
  ["its leader's link closes", ({ stop, channel }) => stop.dialled.onClose(channel)],
  ["two seconds have passed", ({ isDrainedAfter }) => isDrainedAfter(200)],
])("a stopping follower goes on acknowledging until %s", async (_, end) => {
  const parts = await beginStop();
  expect(await parts.isDrainedAfter(1900)).toBe(false);
  await end(parts);
  expect(await parts.isDrainedAfter(1)).toBe(true);
});
