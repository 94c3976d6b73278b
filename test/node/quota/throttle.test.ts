/**
 * Tests `quota.maxOpsPerSecond`. Three throttles in virtual time test the rates.
 * Linked nodes test which commands count and which clients wait.
 */

import { describe, expect, onTestFinished, test, vi } from "vitest";
import { every } from "../../../node/base/clock.ts";
import { LongScript } from "../../../node/calls/scripts/long-script.ts";
import { commandNamed } from "../../../node/commands/registry.ts";
import { tableId } from "../../../node/meta/ids.ts";
import { Throttle } from "../../../node/quota/throttle.ts";
import { sendMany } from "../../support/clients/common-calls.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { openNodes } from "../../support/nodes/open-nodes.ts";
import { nodeIdOf } from "../../support/topology-arbitrary.ts";
import { waitFor } from "../../support/wait-for.ts";

const NO_SIZES = { table: tableId(1), flags: { wantsSizes: false, canEvict: false }, sizes: [], coldness: 0 };

interface Load {
  readonly node: number;
  /** The client sends `depth` commands at once, and then pauses for `pauseMs`. */
  readonly depth?: number;
  readonly pauseMs?: number;
  /** The number of commands that each of the client's scripts calls. They are charged on the last node. */
  readonly calls?: number;
}

class Simulation {
  readonly clock = new VirtualClock();
  readonly throttles: Throttle[];
  /** The node that neither sends nor receives reports, or -1 for none. */
  downNode = -1;

  constructor(limit: number, nodeCount = 3) {
    this.throttles = Array.from({ length: nodeCount }, (_, node) => {
      let isDue = false;
      const reportSoon = () => {
        if (!isDue) this.clock.after(0, report);
        isDue = true;
      };
      const throttle = new Throttle(limit, { clock: this.clock, counts: { opCount: 0, throttledMs: 0 }, reportSoon });
      const report = () => {
        isDue = false;
        const message = { ...NO_SIZES, evictedKeys: 0, readKeys: [], ...throttle.takeReport() };
        const others = this.throttles.filter((_, other) => other !== node && ![node, other].includes(this.downNode));
        for (const other of others) this.clock.after(3, () => other.noteReport(nodeIdOf(node + 1), message));
      };
      every(this.clock, 100 + node, () => {
        throttle.tick(this.clock.monotonicMs());
        if (throttle.hasUnreported) report();
      });
      return throttle;
    });
  }

  /** Runs the loads for `seconds`, and returns the commands per second that each one achieved. */
  run(loads: readonly Load[], seconds: number): number[] {
    const endMs = this.clock.monotonicMs() + 1000 * seconds;
    const counts = loads.map(() => 0);
    for (const [i, { node, depth = 1, pauseMs = 0.5, calls = 0 }] of loads.entries()) {
      const throttle = this.throttles[node] as Throttle;
      let left = depth;
      const client = {
        wake: () => {
          for (; this.clock.monotonicMs() < endMs && left > 0 && throttle.admits(client); left--) {
            throttle.charge(client);
            if (calls > 0) this.throttles.at(-1)?.spend(calls);
            counts[i] = (counts[i] as number) + 1 + calls;
          }
          if (left > 0) return;
          left = depth;
          this.clock.after(pauseMs, client.wake);
        },
      };
      client.wake();
    }
    this.clock.advance(1000 * seconds);
    return counts.map((count) => count / seconds);
  }
}

const sum = (numbers: readonly number[]) => numbers.reduce((all, one) => all + one, 0);
const at = (...nodes: number[]) => nodes.map((node) => ({ node }));

describe("the rate limit in a simulation", () => {
  test.each<[string, number, readonly Load[]]>([
    ["one node", 1000, at(0, 0, 0)],
    ["all nodes", 1000, at(0, 1, 2, 0, 1, 2)],
    ["nodes with unequal numbers of connections", 1000, at(0, 0, 0, 0, 0, 0, 1, 2)],
    ["long and short pipelines", 1000, [{ node: 0, depth: 1000 }, { node: 0 }, { node: 1, depth: 50 }]],
    ["a high limit", 50_000, [0, 1, 1].map((node) => ({ node, depth: 1000 }))],
    ["a low limit", 10, at(0, 1, 2)],
  ])("holds within five percent, and is shared fairly among connections: %s", (_, limit, loads) => {
    const rates = new Simulation(limit).run(loads, limit < 100 ? 30 : 5);
    expect(Math.abs(sum(rates) / limit - 1)).toBeLessThan(0.05);
    expect(Math.min(...rates) / Math.max(...rates)).toBeGreaterThan(0.75);
  });

  test("lets a light client keep its rate, and gives the rest to a greedy client", () => {
    const [light = 0, greedy = 0] = new Simulation(1000).run(
      [
        { node: 0, pauseMs: 20 },
        { node: 1, depth: 100 },
      ],
      5,
    );
    expect(light).toBeGreaterThan(45);
    expect(Math.abs(light + greedy - 1000)).toBeLessThan(50);
  });

  test("counts the redis.call commands of scripts that run on another node", () => {
    const rates = new Simulation(1000).run(
      [
        { node: 0, calls: 19 },
        { node: 1, calls: 19 },
      ],
      10,
    );
    expect(Math.abs(sum(rates) - 1000)).toBeLessThan(100);
  });

  test("holds when the clients of twenty nodes start at the same time", () => {
    const rates = new Simulation(2000, 20).run(at(...Array.from({ length: 20 }, (_, node) => node)), 3);
    expect(Math.abs(sum(rates) - 2000)).toBeLessThan(200);
  });

  test("redistributes the share of a node that is down", () => {
    const simulation = new Simulation(1000);
    simulation.run(at(0, 1, 1, 1), 2);
    simulation.downNode = 1;
    expect(Math.abs(sum(simulation.run(at(0), 8)) - 1000)).toBeLessThan(100);
  });
});

describe("the rate limit on real nodes", () => {
  test("counts each command once, whether it is forwarded, pipelined, in a MULTI or in a script", async () => {
    const nodes = await openNodes({ quota: { maxOpsPerSecond: 1000 } });
    const client = nodes.client(2);
    const counts = () => [0, 1, 2].map((index) => nodes.table(index).counts.opCount);
    expect((await sendMany(client, 200, () => "INCR n")).at(-1)).toBe(200);
    expect(nodes.table(2).status.isThrottled).toBe(true);
    await client.pipeline("PING", "MULTI", "GET a", "GET b", "EXEC", "PUBLISH c m", "BLPOP none 0.001", "CLIENT ID");
    expect(counts()).toEqual([0, 0, 204]);
    await client.call(["EVAL", "for i = 1, 5 do redis.call('GET', 'a') end", "0"]);
    expect(counts()).toEqual([5, 0, 205]);
  });

  test("counts a script's PUBLISH calls, and its commands even if they are rolled back", async () => {
    const nodes = await openNodes({ quota: { maxOpsPerSecond: 1_000_000 } });
    const client = nodes.client(0);
    const { counts } = nodes.table(0);
    await client.call(["EVAL", "for i = 1, 5 do redis.call('PUBLISH', 'c', 'm') end", "0"]);
    expect(counts.opCount).toBe(6);
    const gets = vi.spyOn(commandNamed("get"), "execute");
    const slicedRuns = vi.spyOn(LongScript.prototype, "run");
    onTestFinished(() => void vi.restoreAllMocks());
    const endless = client.call(["EVAL", "for i = 1, 5 do redis.call('GET', 'a') end while true do end", "0"]);
    // The script first runs unsliced, and is then rerun in slices. Either run may be interrupted before its GETs.
    const countSlicedGets = () => {
      const [startedAt = Number.POSITIVE_INFINITY] = slicedRuns.mock.invocationCallOrder;
      const { invocationCallOrder, results } = gets.mock;
      return invocationCallOrder.filter((at, call) => at > startedAt && results[call]?.type === "return").length;
    };
    await waitFor(() => countSlicedGets() >= 5, { what: "the calls" });
    const killer = nodes.client(0);
    await waitFor(async () => (await killer.call("SCRIPT KILL")) === "OK", { what: "the script to be killed" });
    await endless;
    await waitFor(() => counts.opCount >= 12, { what: "the calls to count" });
    expect(counts.opCount).toBe(12);
  });

  test("counts administrative commands only if they read keys or involve other nodes or the managers", async () => {
    const nodes = await openNodes({ quota: { maxOpsPerSecond: 1000 } });
    const client = nodes.client(0);
    const { counts } = nodes.table(0);
    await client.pipeline(
      "WATCH a",
      "UNWATCH",
      "FUNCTION STATS",
      "SCRIPT KILL",
      "SCRIPT EXISTS a",
      "INFO",
      "ACL WHOAMI",
    );
    expect(counts.opCount).toBe(0);
    const counted = [
      ...["CLUSTER COUNTKEYSINSLOT 1", "CLUSTER GETKEYSINSLOT 1 1", "SCRIPT LOAD return", "SCRIPT FLUSH"],
      ...["ACL SETUSER default_a", "ACL DELUSER default_a", "FUNCTION LOAD x"],
      ...["BEGIN", "REPORT {}", "END {}", "ABORT", "STATE"].map((step) => `PKRESTORE ${step}`),
    ];
    await client.pipeline(...counted);
    expect(counts.opCount).toBe(counted.length);
  });

  test("is lifted by PKRESTORE BEGIN only for a restore that the table's spec declares", async () => {
    const quota = { maxOpsPerSecond: 1000 };
    const nodes = await openNodes({ quota });
    const client = nodes.client(0);
    let isDeclared: true | undefined;
    nodes.node(0).server.restoreGate.useManagers(async ({ action }) => {
      if (action !== "state") nodes.limit(quota, { isRestoring: action === "begin" || undefined });
      return { state: "restoring", isApplied: true, isDeclared };
    });
    const countRestore = async () => {
      expect(await client.call("PKRESTORE BEGIN")).toBe("OK");
      const before = nodes.table(0).counts.opCount;
      expect((await sendMany(client, 100, () => "SET k 1")).at(-1)).toBe("OK");
      const count = nodes.table(0).counts.opCount - before;
      expect(await client.call("PKRESTORE ABORT")).toBe("OK");
      return count;
    };
    isDeclared = true;
    expect(await countRestore()).toBe(0);
    expect(nodes.table(0).hasDeclaredRestore).toBe(false);
    isDeclared = undefined;
    expect(await countRestore()).toBe(100);
  });

  test("delays neither logins nor the clients of other tables", async () => {
    const nodes = await openNodes({ quota: { maxOpsPerSecond: 1 }, isConsistent: true });
    const [slowed, other] = [nodes.client(0), nodes.client(0)];
    const replies = sendMany(slowed, 500, () => "INCR n");
    await waitFor(() => nodes.table(0).status.isThrottled, { what: "the client to wait" });
    expect(await other.pipeline("PING", "AUTH other x")).toEqual(["PONG", "OK"]);
    expect((await sendMany(other, 500, () => "INCR n")).at(-1)).toBe(500);
    expect(slowed.history.length).toBeLessThan(100);
    nodes.limit(undefined);
    expect((await replies).at(-1)).toBe(500);
  });

  test("neither delays nor counts the administrator's commands", async () => {
    const nodes = await openNodes();
    nodes.adminPassword = "secret";
    nodes.limit({ maxOpsPerSecond: 1 });
    const admin = nodes.client(0);
    await admin.call("AUTH admin secret");
    expect((await sendMany(admin, 500, () => "INCR n")).at(-1)).toBe(500);
    expect(nodes.table(0).counts.opCount).toBe(0);
  });
});
