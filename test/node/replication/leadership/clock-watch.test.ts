import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { silentLogger } from "../../../../node/base/log.ts";
import { RENEW_MS } from "../../../../node/meta/lease-rules.ts";
import { isOutvoted } from "../../../../node/meta/reports/clock-report.ts";
import { refineSkew } from "../../../../node/replication/core/clock-median.ts";
import { ClockWatch } from "../../../../node/replication/leadership/clock-watch.ts";
import { NodeTime } from "../../../../node/shard/time/node-time.ts";
import { VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { nodeIdOf } from "../../../support/topology-arbitrary.ts";

const START_MS = 1_700_000_000_000;
const AHEAD_MS = 600_000;

/** Creates nodes whose wall clocks are off by `offsets` ms, and that exchange heartbeats as virtual time passes. */
function setUp(offsets: readonly number[], machines: readonly string[] = []) {
  const world = new VirtualClock();
  const trueMs = () => START_MS + world.monotonicMs();
  const nodes = offsets.map((offsetMs, number) => {
    const node = { id: nodeIdOf(number), offsetMs, isSilent: false, loggedCount: 0 };
    const clock = {
      after: world.after.bind(world),
      monotonicMs: () => world.monotonicMs() + 1000 * number,
      wallMs: () => trueMs() + node.offsetMs,
    };
    const time = new NodeTime();
    time.logSlotTimes = () => node.loggedCount++;
    const watch = new ClockWatch({ clock, logger: silentLogger, time, machine: machines[number] });
    watch.useMembers(new Set(offsets.flatMap((_, other) => (other === number ? [] : [nodeIdOf(other)]))));
    const errorMs = () => time.advance(clock.wallMs(), clock.monotonicMs()) - trueMs();
    return Object.assign(node, { clock, watch, errorMs });
  });
  const pass = (durationMs: number) => {
    for (let ms = 0; ms < durationMs; ms += RENEW_MS) {
      world.advance(RENEW_MS);
      const heard = nodes.filter(({ isSilent }) => !isSilent);
      for (const { watch, clock } of heard) {
        watch.judge();
        for (const peer of heard) watch.take(peer.id, peer.watch.read(), clock.monotonicMs());
      }
    }
  };
  const verdicts = () =>
    nodes.map(({ watch: { report } }) => (isOutvoted(report) ? "unfit" : report?.isWrong ? "named" : "ok"));
  return { nodes: nodes as [(typeof nodes)[0], (typeof nodes)[0], ...typeof nodes], pass, verdicts };
}

describe("the verdict on a node's clock", () => {
  test.each<[string, number[], string[], string[]]>([
    ["one of three is ahead", [AHEAD_MS, 0, 20], [], ["unfit", "ok", "ok"]],
    ["one of four is behind", [-6000, 0, 0, 0], [], ["unfit", "ok", "ok", "ok"]],
    ["all are within the limit", [4900, 0, -4900], [], ["ok", "ok", "ok"]],
    ["two machines differ", [AHEAD_MS, 0], [], ["named", "named"]],
    ["three nodes run on two machines", [AHEAD_MS, 0, 0], ["a", "b", "b"], ["named", "named", "named"]],
    [
      "most nodes run on the one machine with a wrong clock",
      [AHEAD_MS, AHEAD_MS, AHEAD_MS, 0, 0],
      ["a", "a", "a", "b", "c"],
      ["unfit", "unfit", "unfit", "ok", "ok"],
    ],
  ])("follows from the clocks of all machines: %s", (_, offsets, machines, expected) => {
    const { pass, verdicts } = setUp(offsets, machines);
    pass(2000);
    expect(verdicts()).toEqual(expected);
  });

  test("does not flap while the offset hovers around the limit", () => {
    const { nodes, pass, verdicts } = setUp([0, 0, 0]);
    const seen = [4900, 5100, 4900, 5100, 4100, 3900].map((offsetMs) => {
      nodes[0].offsetMs = offsetMs;
      pass(12_000);
      return verdicts()[0];
    });
    expect(seen).toEqual(["ok", "unfit", "unfit", "unfit", "unfit", "ok"]);
  });

  test("stays ok when all clocks jump together", () => {
    const { nodes, pass, verdicts } = setUp([0, 0, 0]);
    pass(1000);
    for (const node of nodes) node.offsetMs = AHEAD_MS;
    for (let round = 0; round < 20; round++) {
      pass(RENEW_MS);
      expect(verdicts()).toEqual(["ok", "ok", "ok"]);
    }
    expect(nodes.map(({ errorMs }) => errorMs())).toEqual([AHEAD_MS, AHEAD_MS, AHEAD_MS]);
  });
});

describe("the node's time", () => {
  test.each([AHEAD_MS, -AHEAD_MS])(
    "ignores a jump of the local wall clock, even while a peer is down: %i ms",
    (stepMs) => {
      const { nodes, pass } = setUp([0, 0, 0]);
      pass(1000);
      nodes[1].isSilent = true;
      pass(60_000);
      nodes[0].offsetMs = stepMs;
      expect(nodes[0].errorMs()).toBe(0);
      pass(5000);
      expect([nodes[0].errorMs(), nodes[0].watch.report]).toEqual([
        0,
        { offsetMs: stepMs, machines: 3, isWrong: true },
      ]);
    },
  );

  test("is corrected by the first replies of peers if the node starts with a wrong clock", () => {
    const { nodes, pass } = setUp([AHEAD_MS, 0, 0]);
    expect(nodes[0].errorMs()).toBe(AHEAD_MS);
    pass(RENEW_MS);
    expect([nodes[0].errorMs(), nodes[0].loggedCount]).toEqual([0, 0]);
  });

  test("is not changed by a minority of nodes that happen to answer first", () => {
    const { nodes, pass } = setUp([0, AHEAD_MS, AHEAD_MS, 0, 0]);
    for (const node of nodes.slice(3)) node.isSilent = true;
    pass(2000);
    expect(nodes[0].errorMs()).toBe(0);
  });

  test("follows the local wall clock if there are only two machines, even backwards", () => {
    const { nodes, pass } = setUp([AHEAD_MS, 0]);
    pass(2000);
    expect(nodes.map(({ errorMs }) => errorMs())).toEqual([AHEAD_MS, 0]);
    nodes[0].offsetMs = 0;
    pass(1000);
    expect([nodes[0].errorMs(), nodes[0].loggedCount]).toEqual([0, 1]);
  });
});

test("the first estimate of clock skew is within 500 ms, and network delays never make it worse", async () => {
  const delays = fc.array(fc.tuple(fc.nat(3000), fc.nat(3000)), { minLength: 1 });
  await fc.assert(
    fc.property(delays, (readings) => {
      let knownMs: number | undefined;
      for (const [i, [thereMs, backMs]] of readings.entries()) {
        const sentMs = 10_000 * i;
        const limitMs = knownMs === undefined ? 500 : Math.abs(knownMs - START_MS);
        const reading = { sentMs, wallMs: START_MS + sentMs + thereMs, receivedMs: sentMs + thereMs + backMs };
        knownMs = refineSkew(knownMs, reading) ?? knownMs;
        expect(Math.abs((knownMs ?? START_MS) - START_MS)).toBeLessThanOrEqual(limitMs);
      }
    }),
    { seed: 45 },
  );
});
