import { describe, expect, test } from "vitest";
import { messageOf, OperatingError } from "../../../../node/base/errors.ts";
import type { StatusReply } from "../../../../node/meta/api/manager-api.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import type { TableQuota } from "../../../../node/meta/tables/table-quota.ts";
import { LocalCluster, type ManagerPort } from "../../../../operator/cli/local/local-cluster.ts";
import type { LocalPlan, LocalTable } from "../../../../operator/cli/local/plan.ts";
import { Supervisor } from "../../../../operator/cli/local/supervisor.ts";
import { settle, VirtualClock } from "../../../support/clocks/virtual-clock.ts";
import { moveSummary } from "../../../support/operator/cluster-observations.ts";
import { PREPARED } from "../../manager/restarts/prepared.ts";

const plan: LocalPlan = {
  cluster: "demo",
  host: "127.0.0.1",
  nodes: [],
  leaving: [],
  onScaleIn: "Retain",
  placement: {},
  managerPorts: [9200],
  startFlags: {},
  heldLevel: {},
  failover: {},
  liveConfig: { maxClients: "5" },
  tables: [{ name: "orders", slots: 4, replicas: 1, clientRouting: "Forward", password: "pw" }],
  adminPassword: "",
  notices: [],
};

const SIZE = { id: tableId(1), bytes: 0, slots: { total: 4, withLeader: 4, underReplicated: 0, lost: 0 } };

const statusOf = (isReady: boolean): StatusReply =>
  ({
    isReady,
    nodes: { desired: 1, registered: 1, alive: 1, ready: 1 },
    tables: { total: 1, ready: isReady ? 1 : 0 },
    slots: { total: 4, withLeader: isReady ? 4 : 2, underReplicated: isReady ? 0 : 2, lost: 0 },
    findings: [],
  }) as unknown as StatusReply;

function setUp(manager: Partial<ManagerPort>, clock = new VirtualClock(), tables = plan.tables) {
  const calls: string[] = [];
  const launched: string[] = [];
  const supervisor = new Supervisor({
    launch: ({ name }) => {
      launched.push(name);
      return { pid: 1, exited: new Promise(() => {}), kill: () => {} };
    },
    clock,
    random: () => 0,
    events: { onStart: () => {}, onExit: () => {} },
  });
  const cluster = new LocalCluster({
    supervisor,
    clock,
    hashPassword: (password) => `hash of ${password}`,
    askConverting: () => expect.unreachable(),
    askReadiness: () => expect.unreachable(),
    removeData: () => expect.unreachable(),
    specify: () => [{ name: "node-0", group: 1, args: [] }],
    manager: {
      putCluster: async (request) =>
        void calls.push(`cluster ${request.generation} ${JSON.stringify(request.spec.nodeConfig)}`),
      cluster: async () => ({ generation: 0 }),
      nodes: async () => [],
      moves: async () => ({ count: 0 }),
      drain: () => expect.unreachable(),
      retire: () => expect.unreachable(),
      prepareRestart: async () => PREPARED,
      restartBatch: () => expect.unreachable(),
      restartSafety: async () => ({ isSafe: true, blockers: [], blockerCount: 0 }),
      tables: async () => [],
      putTable: async (name, request) => void calls.push(`table ${name} ${request.spec.passwordHashes.join()}`),
      status: async () => statusOf(true),
      ...manager,
    },
  });
  const progress: string[] = [];
  const controller = new AbortController();
  const applied = cluster.apply({
    plan: { ...plan, tables },
    generation: 7,
    signal: controller.signal,
    onProgress: ({ text }) => progress.push(text),
  });
  return { clock, calls, launched, progress, controller, applied };
}

async function run<T>(clock: VirtualClock, promise: Promise<T>, stepMs = 100): Promise<T> {
  let isDone = false;
  const watched = promise.finally(() => {
    isDone = true;
  });
  watched.catch(() => {});
  await settle();
  for (let step = 0; !isDone && step < 2000; step++) await clock.advanceAsync(stepMs);
  return watched;
}

describe("LocalCluster", () => {
  test("sends the spec with a higher generation than the manager has stored from an earlier run", async () => {
    const { applied, calls, clock } = setUp({ cluster: async () => ({ generation: 20 }) });
    await run(clock, applied);
    expect(calls[0]).toMatch(/^cluster 27 /);
  });

  test("starts the processes, sends the desired state, and waits until the cluster is ready", async () => {
    let asked = 0;
    const { applied, calls, launched, progress, clock } = setUp({ status: async () => statusOf(++asked > 3) });
    expect((await run(clock, applied)).isReady).toBe(true);
    expect(launched).toEqual(["node-0"]);
    expect(calls).toEqual(['cluster 7 {"maxClients":"5"}', "table orders hash of pw"]);
    expect(progress.at(-1)).toContain("slots 2/4 with a leader, 2/4 in sync");
  });

  test.each([
    [4, 21],
    [16_000, 6],
    [1_000_000, 3],
  ])("polls the status less often in a larger cluster: %i slots, %i polls in two seconds", async (total, count) => {
    const clock = new VirtualClock();
    let asked = 0;
    const status = async () => {
      asked++;
      const reply = statusOf(clock.monotonicMs() >= 2000);
      return { ...reply, slots: { ...reply.slots, total } };
    };
    await run(clock, setUp({ status }, clock).applied);
    expect(asked).toBe(count);
  });

  test("retries while the manager is starting", async () => {
    let tries = 0;
    const { applied, clock } = setUp({
      putCluster: async () => {
        if (++tries < 5) throw new OperatingError("ManagerUnavailable", "connection refused");
      },
    });
    await run(clock, applied);
    expect(tries).toBe(5);
  });

  test("shows the manager's StoreUnavailable error as progress while it retries", async () => {
    let tries = 0;
    const { applied, clock, progress } = setUp({
      putCluster: async () => {
        if (++tries < 5) throw new OperatingError("StoreUnavailable", "etcd at x does not answer");
      },
    });
    await run(clock, applied);
    expect(progress).toContain("etcd at x does not answer");
  });

  test("does not count a five-minute etcd outage against its timeout", async () => {
    const down = new OperatingError("StoreUnavailable", "etcd at x does not answer");
    const clock = new VirtualClock();
    const startMs = clock.monotonicMs();
    const passedMs = () => clock.monotonicMs() - startMs;
    let puts = 0;
    const manager: Partial<ManagerPort> = {
      putCluster: async () => {
        if (passedMs() < 300_000) throw down;
        puts++;
      },
      status: async () => {
        if (passedMs() < 330_000) throw down;
        return statusOf(passedMs() > 380_000);
      },
    };
    const { applied, progress, calls } = setUp(manager, clock);
    expect((await run(clock, applied, 1000)).isReady).toBe(true);
    expect([puts, calls]).toEqual([1, ["table orders hash of pw"]]);
    expect(progress).toContain("etcd at x does not answer");
  });

  test.each(["putCluster", "status"])("gives up after etcd has been down for ten minutes during %s", async (call) => {
    const down = async () => {
      throw new OperatingError("StoreUnavailable", "etcd at x does not answer");
    };
    const { applied, clock } = setUp({ [call]: down });
    await expect(run(clock, applied, 1000)).rejects.toThrow("not ready after 601 s: etcd at x does not answer");
  });

  test("gives up on an unresponsive manager after 60 s, and not before", async () => {
    const { applied, clock } = setUp({
      putCluster: async () => {
        throw new OperatingError("ManagerUnavailable", "no manager answered");
      },
    });
    await expect(run(clock, applied)).rejects.toThrow("not ready after 60 s: no manager answered");
  });

  test.each([
    [2000, false],
    [15_000, true],
  ])(
    "reports an unresponsive manager only after a grace period (first answer after %i ms, reported: %s)",
    async (startMs, isReported) => {
      const clock = new VirtualClock();
      const answersMs = clock.monotonicMs() + startMs;
      const putCluster = async () => {
        if (clock.monotonicMs() < answersMs) throw new OperatingError("ManagerUnavailable", "no manager answered");
      };
      const { applied, progress } = setUp({ putCluster }, clock);
      await run(clock, applied);
      expect(progress.includes("no manager answered")).toBe(isReported);
    },
  );

  test("fails at once if the manager refuses a table", async () => {
    const { applied, clock } = setUp({
      putTable: async () => {
        throw new OperatingError("Immutable", "slots cannot change");
      },
    });
    await expect(run(clock, applied)).rejects.toThrow("slots cannot change");
  });

  test("fails with a readiness summary if the cluster is not ready after 60 s", async () => {
    const { applied, clock } = setUp({ status: async () => statusOf(false) });
    await expect(run(clock, applied)).rejects.toThrow("not ready after 60 s: nodes 1/1 ready");
  });

  test("keeps waiting while a table is changing its consistency mode", async () => {
    const spec = { consistency: "Asynchronous", clientRouting: "Forward", slots: 4, replicas: 1 } as const;
    const table = {
      ...SIZE,
      name: "orders",
      owner: "local/demo",
      generation: 1,
      spec: { ...spec, passwordHashes: [] },
    };
    const { applied, clock } = setUp({
      tables: async () => [{ ...table, mode: "Consistent", nextMode: "Asynchronous" }],
    });
    await expect(run(clock, applied)).rejects.toThrow("table orders is changing to Asynchronous");
  });

  test.each([
    [40, [undefined, 20], []],
    [41, [undefined, undefined], ["orders"]],
  ])(
    "holds back a new quota with an eviction policy until the cluster reports the table's size: %i bytes",
    async (bytes, limits, waiting) => {
      const features = { quota: { maxBytes: 20, evictionPolicy: "allkeys-lru" } } as const;
      const spec = { consistency: "Asynchronous", clientRouting: "Forward", slots: 4, replicas: 1 } as const;
      const table = { ...SIZE, name: "orders", owner: "", generation: 1, spec: { ...spec, passwordHashes: [] } };
      const sent: (number | undefined)[] = [];
      const { applied, clock } = setUp(
        {
          tables: async () => [sent.length === 0 ? { ...table, isSettling: true } : { ...table, bytes }],
          putTable: async (_, request) => sent.push(request.spec.quota?.maxBytes),
        },
        new VirtualClock(),
        plan.tables.map((each) => ({ ...each, features })),
      );
      const { holds } = await run(clock, applied);
      expect([sent, [...holds.keys()]]).toEqual([limits, waiting]);
    },
  );

  test.each([
    ["lacks the table", 20, undefined],
    ["has a lower maxBytes than the nodes", 2000, { maxBytes: 20, evictionPolicy: "volatile-lru" } as const],
  ])(
    "after a metadata restore, waits for the nodes' reports before it checks a quota: the metadata %s",
    async (_, maxBytes, restored) => {
      const inForce = { maxBytes: 2000, evictionPolicy: "allkeys-lru" } as const;
      const spec = { consistency: "Asynchronous", clientRouting: "Forward", slots: 4, replicas: 1 } as const;
      const tableWith = (quota: TableQuota) => ({
        ...SIZE,
        name: "orders",
        owner: "",
        generation: 0,
        bytes: 1000,
        spec: { ...spec, passwordHashes: [], quota },
      });
      const clock = new VirtualClock();
      // The manager gives up waiting for the node, which then comes late and reports its topology.
      const status = async (): Promise<StatusReply> => {
        const phase = Math.floor(clock.monotonicMs() / 5000);
        const reply = statusOf(phase > 2);
        const nodes = { ...reply.nodes, alive: phase < 2 ? 0 : 1 };
        return { ...reply, nodes, isSettling: phase === 0 || phase === 2 };
      };
      const sent: unknown[] = [];
      const { applied } = setUp(
        {
          status,
          tables: async () => {
            if ((await status()).isReady) return [tableWith(inForce)];
            return restored ? [{ ...tableWith(restored), slots: { ...SIZE.slots, withLeader: 0 } }] : [];
          },
          putTable: async (_, request) => sent.push(request.spec.quota),
        },
        clock,
        plan.tables.map((each) => ({ ...each, features: { quota: { ...inForce, maxBytes } } })),
      );
      await run(clock, applied);
      expect(sent[0]).toEqual(inForce);
    },
  );

  test("sends only the tables that differ from the manager's", async () => {
    const ways = { consistency: "Asynchronous", clientRouting: "Forward" } as const;
    const spec = { ...ways, slots: 4, replicas: 1, passwordHashes: ["hash of pw"] };
    const has = { ...SIZE, name: "orders", owner: "local/demo", generation: 1, spec };
    const putsWith = async (known: typeof has) => {
      const { applied, calls, clock } = setUp({ tables: async () => [known] });
      await run(clock, applied);
      return calls.slice(1);
    };
    expect(await putsWith(has)).toEqual([]);
    const put = ["table orders hash of pw"];
    expect(await putsWith({ ...has, spec: { ...spec, passwordHashes: ["another"] } })).toEqual(put);
    expect(await putsWith({ ...has, owner: "somebody" })).toEqual(put);
    expect(await putsWith({ ...has, generation: 0 })).toEqual(put);
    expect(await putsWith({ ...has, name: "others" })).toEqual(put);
  });

  test("reports a password that the manager keeps, and removes it only for access: Open", async () => {
    const ways = { consistency: "Asynchronous", clientRouting: "Forward" } as const;
    const spec = { ...ways, slots: 4, replicas: 1, passwordHashes: ["hash of pw"] };
    const has = { ...SIZE, name: "orders", owner: "local/demo", generation: 1, spec };
    const sent: unknown[] = [];
    const manager = { tables: async () => [has], putTable: async (_: string, request: unknown) => sent.push(request) };
    const applyWith = (fields: Partial<LocalTable>) => {
      const tables = plan.tables.map((each) => ({ ...each, password: "", ...fields }));
      const { applied, clock } = setUp(manager, new VirtualClock(), tables);
      return run(clock, applied);
    };
    expect((await applyWith({})).keptPasswords).toEqual(["orders"]);
    expect(sent).toEqual([]);
    expect((await applyWith({ access: "Open" })).keptPasswords).toEqual([]);
    expect(sent).toMatchObject([{ spec: { access: "Open", passwordHashes: [] } }]);
  });

  test.each([
    [3, 1],
    [100, 16],
  ])(
    "sends new tables to the manager concurrently only if there are many: %d tables, %d at a time",
    async (count, atOnce) => {
      const tables = Array.from({ length: count }, (_, i) => ({ ...(plan.tables[0] as LocalTable), name: `t${i}` }));
      const put: string[] = [];
      let [waiting, most] = [0, 0];
      const putTable = async (name: string) => {
        put.push(name);
        most = Math.max(most, ++waiting);
        await settle();
        waiting--;
      };
      const status = async () => ({ ...statusOf(true), tables: { total: count, ready: count } });
      const { applied, clock } = setUp({ putTable, status }, new VirtualClock(), tables);
      await run(clock, applied);
      expect([put, most]).toEqual([tables.map(({ name }) => name), atOnce]);
    },
  );

  test("does not time out while more slots keep getting leaders, and reports their count", async () => {
    const clock = new VirtualClock();
    const startMs = clock.monotonicMs();
    const status = async () => {
      const withLeader = Math.floor((clock.monotonicMs() - startMs) / 50_000);
      return { ...statusOf(withLeader >= 4), slots: { total: 4, withLeader, underReplicated: 4, lost: 0 } };
    };
    const { applied, progress } = setUp({ status }, clock);
    expect((await run(clock, applied, 1000)).isReady).toBe(true);
    expect(progress).toContain("table 1 of 1: orders");
    expect(progress.at(-1)).toContain("slots 3/4 with a leader");
  });

  test.each([
    ["keeps waiting for an hour while the copy of a new replica makes progress", 3_600_000, "ready"],
    ["gives up a minute after the copy of a replica stops making progress", 120_000, "not ready after 180 s"],
  ])("%s", async (_what, copyMs, end) => {
    const clock = new VirtualClock();
    const startMs = clock.monotonicMs();
    const status = async () => {
      const passedMs = clock.monotonicMs() - startMs;
      const moves = moveSummary({ progressedMs: Math.min(passedMs, copyMs) });
      // Report 40,000 slots, so that the status is polled only once a second.
      const reply = statusOf(passedMs >= 3_600_000);
      return { ...reply, slots: { ...reply.slots, total: 40_000 }, moves };
    };
    const outcome = run(clock, setUp({ status }, clock).applied, 2000).then(() => "ready", messageOf);
    expect((await outcome).split(":")[0]).toBe(end);
  });

  test("rejects with the abort signal's reason", async () => {
    const { applied, clock, controller } = setUp({ status: async () => statusOf(false) });
    await settle();
    controller.abort(new OperatingError("Superseded", "a newer manifest came"));
    await expect(run(clock, applied)).rejects.toThrow("a newer manifest came");
  });
});
