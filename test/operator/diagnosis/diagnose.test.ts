/** Tests properties of the diagnosis on random clusters, and the rules that no test with a manager covers. */

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { type Finding, findingSchema } from "../../../node/meta/api/findings-api.ts";
import type { NodeLoad, NodeReply, StatusReply, TableReply } from "../../../node/meta/api/manager-api.ts";
import { renderCommands } from "../../../operator/diagnosis/commands.ts";
import { MAX_FINDINGS_OF_REASON } from "../../../operator/diagnosis/diagnose.ts";
import { describeFinding } from "../../../operator/diagnosis/finding.ts";
import { judgeHealth } from "../../../operator/diagnosis/health.ts";
import { nodeStateOf } from "../../../operator/diagnosis/node-state.ts";
import { IDLE_LOAD, nodeReply, snapshotOf, tableReply, WHOLE } from "../../console/server/core/snapshots.ts";
import { findingsOfCluster, findingsOfTable, type Replies } from "../../support/managers/diagnosed-replies.ts";
import { budget } from "../../support/random-budget.ts";

const FULL = { isFull: true, isThrottled: false, opsPerSecond: 0, evictedKeys: 0 };
const reasonsOf = (findings: readonly Finding[]) => findings.map(({ reason }) => reason);
const loaded = (number: number, load: Partial<NodeLoad>, over: Partial<NodeReply> = {}) =>
  nodeReply(number, { load: { ...IDLE_LOAD, ...load }, ...over });
const disk = (state: string) => ({ disk: { state, sizeBytes: 1e9, availableBytes: 0 } });
const WRONG_CLOCK = { clock: { offsetMs: -9000, machines: 4, isWrong: true } };

describe("over random clusters", () => {
  const some = <T extends object>(...faults: T[]) =>
    fc.subarray(faults, { maxLength: 2 }).map((chosen): T => Object.assign({}, ...chosen));
  const loads = some<Partial<NodeLoad>>(
    ...["Low", "Full", "WriteFailed"].map(disk),
    WRONG_CLOCK,
    { thread: { busyPercent: 95, mainTable: tableReply(1).id }, tables: [[tableReply(1).id, 1, 1]] },
    { storage: { engine: "RocksDB", damage: "bad checksum" } },
  );
  const nodeFaults = some<Partial<NodeReply>>(
    { isAlive: false },
    { liveness: "down" },
    { isReady: false },
    { busy: { durationMs: 4000, command: "LTRIM", table: "t1" } },
    { state: "draining" },
    { state: "retired" },
    { isRelieved: true, leads: 0 },
  );
  const tableFaults = some<Partial<TableReply>>(
    { slots: { ...WHOLE, withLeader: 3, underReplicated: 13 } },
    { slots: { ...WHOLE, withLeader: 14, lost: 2 } },
    { slots: { ...WHOLE, withLeader: 15, withoutMajority: 1 } },
    { slots: { ...WHOLE, refusingWrites: 2, underReplicated: 2 } },
    { slots: { ...WHOLE, underReplicated: 5 } },
    { quota: { ...FULL, isThrottled: true } },
    { restore: { state: "restoring" } },
    { replicas: 1 },
    { isTogether: true },
    { behind: ["demo-nodes-0", "demo-nodes-1"] },
  );
  const statusFaults = some<Partial<StatusReply>>(
    { storeFault: "etcd is full" },
    { behind: { config: ["demo-nodes-0"], credentials: ["demo-nodes-0", "demo-nodes-1"] } },
    { nodes: { desired: 5, registered: 3, alive: 3, ready: 3 } },
    { spread: { machines: 2, zones: 0, majorityMachine: "m", colocations: [] } },
  );
  const clusters = fc
    .tuple(
      fc.array(fc.tuple(loads, nodeFaults), { minLength: 1, maxLength: 5 }),
      fc.array(tableFaults, { maxLength: 6 }),
      statusFaults,
    )
    .map(
      ([nodes, tables, status]): Replies =>
        snapshotOf(
          {
            nodes: nodes.map(([load, over], i) => loaded(i, load, over)),
            tables: tables.map((over, i) => tableReply(i + 1, over)),
          },
          status,
        ),
    );
  const check = async (holds: (replies: Replies, findings: Finding[]) => void) =>
    await fc.assert(
      fc.property(clusters, (replies) => holds(replies, findingsOfCluster(replies))),
      { numRuns: budget(150) },
    );
  const UNSERVED = ["SlotsLost", "MajorityLost", "SlotsWithoutLeader"];

  test("if slots have no leader, that error is the first finding both of the cluster and of the affected table", () =>
    check((replies, findings) => {
      const unserved = replies.tables.filter(({ slots }) => slots.withLeader < slots.total);
      const named = findings.filter(({ reason }) => UNSERVED.includes(reason)).flatMap(({ tables }) => tables);
      expect(named.toSorted()).toEqual(unserved.map(({ name }) => name));
      for (const table of unserved) {
        for (const [first] of [findings, findingsOfTable(replies, table)])
          expect(first).toMatchObject({ severity: "error", reason: expect.toBeOneOf(UNSERVED) });
      }
    }));

  test("findings are unique and match the schema, and those of severity info come last", () =>
    check((replies, ofCluster) => {
      for (const findings of [ofCluster, ...replies.tables.map((table) => findingsOfTable(replies, table))]) {
        expect(new Set(findings.map(describeFinding)).size).toBe(findings.length);
        expect(findings.map((finding) => findingSchema.parse(finding))).toEqual(findings);
        const isRemark = findings.map(({ severity }) => Number(severity === "info"));
        expect(isRemark).toEqual(isRemark.toSorted());
      }
    }));

  test("a node that is down, busy or starting gets exactly one of NodeDown, NodeBusy and NodeStarting, and never Applying", () =>
    check(({ nodes }, findings) => {
      const REASON_OF = { down: "NodeDown", busy: "NodeBusy", starting: "NodeStarting" } as Record<string, string>;
      for (const node of nodes) {
        const word = nodeStateOf(node);
        const its = reasonsOf(findings.filter((finding) => finding.nodes.includes(node.name)));
        expect(its.filter((reason) => Object.values(REASON_OF).includes(reason))).toEqual(
          [REASON_OF[word] ?? []].flat(),
        );
        if (word !== "ready") expect(its).not.toContain("Applying");
        if (word === "retired") expect(its).toEqual([]);
      }
    }));

  test("a healthy cluster of any size has no findings", async () =>
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 9 }), fc.nat(20), fc.nat(79), (nodeCount, tableCount, busyPercent) => {
        const nodes = Array.from({ length: nodeCount }, (_, i) =>
          loaded(i, { ...disk("Ok"), thread: { busyPercent } }),
        );
        const replies = snapshotOf({ nodes, tables: Array.from({ length: tableCount }, (_, i) => tableReply(i + 1)) });
        expect(
          [findingsOfCluster(replies), ...replies.tables.map((one) => findingsOfTable(replies, one))].flat(),
        ).toEqual([]);
      }),
      { numRuns: budget(30) },
    ));
});

describe("the ranking of findings", () => {
  test("a node that is down outranks a table at its quota, even after the failover", () => {
    const nodes = [nodeReply(0), nodeReply(1, { isAlive: false, leads: 0 })];
    const findings = findingsOfCluster(snapshotOf({ nodes, tables: [tableReply(1, { quota: FULL })] }));
    expect(judgeHealth(findings, "").sentence).toBe("demo-nodes-1 is down, and there is 1 more problem.");
  });

  test("a leaderless table reports that its node is down, and omits the finding that the node has not applied a password yet", () => {
    const table = tableReply(1, { slots: { ...WHOLE, withLeader: 0 }, behind: ["demo-nodes-0"] });
    const replies = snapshotOf({ nodes: [nodeReply(0, { isAlive: false })] });
    expect(findingsOfTable(replies, table).map(describeFinding)).toEqual([
      "16 of 16 slots have no leader: bring demo-nodes-0 back",
      expect.stringMatching(/^demo-nodes-0 is down: it sends no heartbeats/),
    ]);
  });

  test("a node with a blocked thread gets NodeBusy instead of NodeDown", () => {
    const busy = { durationMs: 4000, command: "LTRIM", table: "orders" };
    expect(findingsOfCluster(snapshotOf({ nodes: [nodeReply(0, { isAlive: false, busy })] }))).toMatchObject([
      {
        reason: "NodeBusy",
        text: "demo-nodes-0 is busy: its thread is blocked by LTRIM on table orders, so its other commands wait",
        figures: ["blocked for 4 s by LTRIM on table orders"],
      },
    ]);
  });

  test("a thousand findings with the same reason are capped, so that findings with other reasons are still listed", () => {
    const tables = Array.from({ length: 1000 }, (_, i) =>
      tableReply(i + 1, { restore: { state: "restoring" }, replicas: 1 }),
    );
    expect(reasonsOf(findingsOfCluster(snapshotOf({ tables })))).toEqual([
      ...Array(MAX_FINDINGS_OF_REASON).fill("Restoring"),
      "SingleReplica",
    ]);
  });
});

describe("diagnosis rules", () => {
  test("TooManyNodes is reported if more than 100 nodes are desired or registered", () => {
    const find = (desired: number, registered: number) =>
      findingsOfCluster(
        snapshotOf({}, { nodes: { desired, registered, alive: registered, ready: registered } }),
      ).filter(({ reason }) => reason === "TooManyNodes");
    expect(find(100, 100)).toEqual([]);
    const warning = { severity: "warning", text: "101 nodes are more than the 100 that are tested and supported" };
    expect([...find(101, 3), ...find(100, 101)]).toMatchObject([warning, warning]);
  });

  test("disk findings are ordered worst first, and ignore down nodes, retired nodes and unknown states", () => {
    const nodes = [
      loaded(0, disk("Low")),
      loaded(1, disk("Full"), { leads: 0 }),
      loaded(2, disk("WriteFailed")),
      loaded(3, disk("Full"), { isAlive: false }),
      loaded(4, disk("Full"), { state: "retired" }),
      loaded(5, disk("Later")),
    ];
    expect(
      findingsOfCluster(snapshotOf({ nodes })).map(({ reason, nodes, severity }) => [reason, nodes, severity]),
    ).toEqual([
      ["NodeDown", ["demo-nodes-3"], "error"],
      ["DiskFull", ["demo-nodes-1"], "warning"],
      ["DiskWriteFailed", ["demo-nodes-2"], "error"],
      ["DiskSpaceLow", ["demo-nodes-0"], "warning"],
    ]);
  });

  test("a finding's text names five nodes and counts the rest", () => {
    const nodes = Array.from({ length: 7 }, (_, i) => loaded(i, disk("Full")));
    expect(findingsOfCluster(snapshotOf({ nodes }))[0]?.text).toContain("demo-nodes-4 and 2 more:");
  });

  test("a node that keeps serving with damaged data gets a finding that describes the damage", () => {
    const nodes = [loaded(0, { storage: { engine: "RocksDB", damage: "checksum mismatch in 000011.sst" } })];
    expect(findingsOfCluster(snapshotOf({ nodes }))).toMatchObject([
      { reason: "DataDamaged", text: expect.stringMatching(/^demo-nodes-0 has damaged data.*000011\.sst/) },
    ]);
  });

  test("one finding covers all slots of a table whose clocks are ahead, even if different nodes lead them", () => {
    const nodes = [
      loaded(0, { slotsAhead: [{ table: "t", count: 1, slots: [10], aheadMs: 8000 }] }),
      loaded(1, { ...WRONG_CLOCK, slotsAhead: [{ table: "t", count: 1, slots: [2], aheadMs: 30_000 }] }),
      loaded(2, WRONG_CLOCK, { isAlive: false }),
    ];
    expect(findingsOfCluster(snapshotOf({ nodes }))).toMatchObject([
      { reason: "NodeDown" },
      { reason: "ClockWrong", nodes: ["demo-nodes-1"], figures: ["demo-nodes-1: 9 s behind the median of 4 machines"] },
      { text: expect.stringContaining("slots t/2, t/10 is"), figures: ["t: up to 30 s ahead, for about 60 s more"] },
    ]);
  });

  test("during a change of consistency, a table's availability findings use the mode in effect, not the one in the spec", () => {
    const spec = { ...tableReply(1).spec, consistency: "Consistent", minInSyncReplicas: 2 } as const;
    const findingsOf = (over: Partial<TableReply>) =>
      findingsOfTable(snapshotOf(), tableReply(1, { spec, replicas: 3, ...over }));
    expect(findingsOf({})).toEqual([]);
    expect(reasonsOf(findingsOf({ replicas: 1 }))).toEqual(["SingleReplica"]);
    expect(
      findingsOf({ presentConsistency: "Asynchronous", mode: "Asynchronous", nextMode: "Consistent" }),
    ).toMatchObject([
      { reason: "ChangingConsistency", text: expect.stringContaining("from Asynchronous to Consistent") },
      { reason: "NoSpareFollower" },
    ]);
  });

  test("a Together table gets DiskNearlyFull only for its leader's disk, and keeps the finding until usage falls below 70 %", () => {
    const table = tableReply(1, { isTogether: true, bytes: 5e9 });
    const textsAt = (percent: number, led: number, previous: Finding[] = []) => {
      const load = { diskBytes: percent * 1e8, roomBytes: (100 - percent) * 1e8, ...disk("Ok") };
      const nodes = [loaded(0, { ...load, tables: [[tableReply(led).id, 1, 1]] })];
      return findingsOfTable({ ...snapshotOf({ nodes }), previous }, table);
    };
    const raised = textsAt(83, 1);
    expect(raised).toMatchObject([{ text: "demo-nodes-0 leads all slots, and has used 80 % of its disk" }]);
    expect([textsAt(83, 2), textsAt(75, 1), textsAt(69, 1, raised)]).toEqual([[], [], []]);
    expect(reasonsOf(textsAt(75, 1, raised))).toEqual(["DiskNearlyFull"]);
  });
});

test("a live follower whose copies keep failing gets a finding with the cause, for that table only", () => {
  const load = { failingCopies: [{ table: "t1", count: 2, reason: "the log is gone: raise copyLogBytes" }] };
  const [behind, other] = [tableReply(1, { slots: { ...WHOLE, underReplicated: 2 } }), tableReply(2)];
  const repliesWith = (isAlive: boolean) =>
    snapshotOf({ nodes: [loaded(0, load, { isAlive }), nodeReply(1), nodeReply(2)], tables: [behind, other] });
  expect(findingsOfCluster(repliesWith(true)).map(describeFinding)[0]).toBe(
    "demo-nodes-0 keeps failing to copy 2 slots of table t1, because the log is gone: raise copyLogBytes",
  );
  expect(findingsOfTable(repliesWith(true), other)).toEqual([]);
  expect(reasonsOf(findingsOfCluster(repliesWith(false)))).not.toContain("CopyFailing");
});

test.each([
  ["kubectl pika", "`pika drain n-0 --cancel`", "`kubectl pika drain n-0 --cancel -n 'a b'`"],
  [
    "kubectl pika",
    "`pika rebalance`, `pika export`",
    "`kubectl pika rebalance -n 'a b'`, `kubectl pika export -n 'a b'`",
  ],
  ["kubectl pika", "`pika backup run`, `pika up`, pika status, `pika statuses`", undefined],
  ["pika", "`pika status` or `pika export`", "`pika status -n 'a b'` or `pika export`"],
] as const)("commands in a finding are rewritten for %s: %s", (program, text, rendered) => {
  expect(renderCommands(text, { program, flags: ["-n", "a b"] })).toBe(rendered ?? text);
});

test("renderCommands adds --manager to a suggested `pika status`, and says where to run the verbs that lack that option", () => {
  const others = "`pika logs`, `pika cli t`, `pika backup list`, `pika backup verify`";
  expect(renderCommands(`\`pika status\`, ${others}`, { program: "pika", flags: ["--manager", "m"] })).toBe(
    `\`pika status --manager m\`, ${others.replaceAll(/`[^`]+`/g, "$& (where the cluster runs)")}`,
  );
  expect(renderCommands("`pika logs`", { program: "pika", flags: ["--data-dir", "d"] })).toBe(
    "`pika logs --data-dir d`",
  );
});

test("a drain for a new volume comes without the advice to cancel it, because the operator would repeat it", () => {
  const nodes = [nodeReply(1, { state: "draining", drainedBy: "operator-volumes" }), nodeReply(2), nodeReply(3)];
  const finding = findingsOfCluster(snapshotOf({ nodes })).find(({ reason }) => reason === "NodeDraining");
  expect(finding?.remedy).toContain("new volume");
  expect(finding?.action).toBeUndefined();
});
