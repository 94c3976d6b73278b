/**
 * Tests the promise of a table without durability settings: no failure of one node or link loses an acknowledged write.
 * Clients write through every node, to a Spread table and to a Together table. A fault's victim has its role in the Together table.
 * The clients of the other nodes keep their connections, and learn the outcome of every write.
 * The tests report the longest pause that the clients of the other nodes saw. test/cloud/cuts.test.ts repeats the cut.
 */

import { afterAll, beforeAll, describe, expect, onTestFinished, type TestContext, test } from "vitest";
import { present } from "../../node/base/assert.ts";
import { delay, SystemClock } from "../../node/base/clock.ts";
import { OVERTAKEN } from "../../node/calls/replies/refusals.ts";
import { ListWriter } from "../support/clients/list-writers.ts";
import { RespClient } from "../support/clients/resp-client.ts";
import { keysOf } from "../support/clients/slot-keys.ts";
import { Cloud } from "../support/cloud/cloud.ts";
import { DEFAULT_FAILOVER } from "../support/cloud/scenario.ts";
import { findCloudLack } from "../support/cloud/tools.ts";
import { notesOf } from "../support/managers/notes.ts";
import { canRun } from "../support/not-run.ts";
import { LocalClusterProcess } from "../support/processes/local-cluster.ts";
import { MANAGER, ProcessCluster } from "../support/processes/process-cluster.ts";
import { waitFor } from "../support/wait-for.ts";

const NAMES = ["a", "b", "c"];
const TABLES = { spread: { slots: 8, replicas: 2 }, together: { slots: 4, replicas: 2, leaders: "Together" } } as const;
const PATIENT = { timeout: 60_000 };
/** The pause between two rounds of a job queue's client. It is short, so that a kill is likely to find the client's write in flight. */
const ROUND_PAUSE_MS = 5;
const clock = new SystemClock();

interface Client {
  readonly node: string;
  readonly table: string;
  readonly host: string;
  readonly port: number;
  readonly writer: ListWriter;
}

let clientCount = 0;

async function startClients(nodes: readonly { name: string; host: string; port: number }[]): Promise<Client[]> {
  const clients = nodes.flatMap(({ name: node, host, port }) =>
    Object.keys(TABLES).map((table) => {
      const writer = new ListWriter({ name: `w${clientCount++}`, host, port, table, pauseMs: 20 });
      onTestFinished(() => writer.close());
      writer.start();
      return { node, table, host, port, writer };
    }),
  );
  await advance(clients);
  return clients;
}

/** Waits until each client has written to each of its lists again. */
async function advance(clients: readonly Client[]): Promise<void> {
  await Promise.all(clients.map(({ writer }) => writer.advanced(48)));
}

async function expectNothingLost(clients: readonly Client[]): Promise<void> {
  await advance(clients);
  await Promise.all(clients.map(({ writer }) => writer.stop()));
  expect((await Promise.all(clients.map(({ writer, port }) => writer.faults(port)))).flat()).toEqual([]);
}

const errorsOf = (clients: readonly Client[]) => clients.flatMap(({ writer }) => [...writer.errorReplies]);

async function reportPauses({ annotate }: TestContext, clients: readonly Client[]): Promise<void> {
  const pauses = [...Map.groupBy(clients, ({ table }) => table)].map(
    ([table, own]) => `${table} ${Math.round(Math.max(...own.map(({ writer }) => writer.longestPauseMs)))} ms`,
  );
  const count = clients.reduce((sum, { writer }) => sum + writer.acknowledgedCount, 0);
  await annotate(`${count} acknowledged writes; longest pause: ${pauses.join(", ")}`);
}

/**
 * Starts a job queue in the slot of `tag`: a producer that uses EXEC, two BRPOP workers, and two clients that count, one of them
 * in a pipeline. No client reconnects or retries. Returns a function that stops them, and fails if a client has seen an error,
 * an increment was lost or doubled, or a job did not arrive exactly once.
 */
async function startJobQueue({ node, table, host, port }: Client, tag: string): Promise<() => Promise<void>> {
  const keyOf = (name: string) => `{${tag}}:${node}:${name}`;
  const connect = async () => {
    const client = await RespClient.connect(port, { host });
    onTestFinished(() => client.close());
    await client.ask("AUTH", table, "");
    return client;
  };
  const [counter, pipeliner, producer, ...workers] = await Promise.all([
    connect(),
    connect(),
    connect(),
    connect(),
    connect(),
  ]);
  const jobs: number[] = [];
  let isStopped = false;
  // The last round begins after the stop, so its reply shows whether the earlier writes have survived the failover.
  const repeat = async (run: (round: number) => Promise<void>) => {
    for (let round = 1; ; round++) {
      const isLast = isStopped;
      await run(round);
      if (isLast) return round;
      await delay(clock, ROUND_PAUSE_MS);
    }
  };
  const count = async (round: number) => expect(await counter.ask("INCR", keyOf("count"))).toBe(round);
  const countInPipeline = async (round: number) => {
    const increment = ["INCR", keyOf("pipelined")];
    expect(await pipeliner.askAll([increment, increment, increment])).toEqual([
      3 * round - 2,
      3 * round - 1,
      3 * round,
    ]);
  };
  const produce = async (round: number) => {
    const replies = await producer.askAll([
      ["MULTI"],
      ["INCR", keyOf("sent")],
      ["LPUSH", keyOf("jobs"), round],
      ["EXEC"],
    ]);
    expect(replies.at(-1)).toEqual([round, expect.any(Number)]);
  };
  const work = async (worker: RespClient) => {
    for (;;) {
      const [, job] = (await worker.ask("BRPOP", keyOf("jobs"), 0)) as [string, string];
      if (job === "end") return;
      jobs.push(Number(job));
    }
  };
  const producing = repeat(produce).then(async (jobCount) => {
    await producer.ask("LPUSH", keyOf("jobs"), ...workers.map(() => "end"));
    return jobCount;
  });
  const running = Promise.all([producing, repeat(count), repeat(countInPipeline), ...workers.map(work)]);
  await Promise.race([running, waitFor(() => jobs.length > 0, { what: "a first job" })]);
  return async () => {
    isStopped = true;
    const [jobCount] = await running;
    expect(jobs.toSorted((a, b) => a - b)).toEqual(Array.from({ length: jobCount }, (_, index) => index + 1));
  };
}

describe.runIf(canRun("the faults of synchronous tables", findCloudLack()))("default tables on three nodes", () => {
  let cloud: Cloud;
  let cluster: ProcessCluster;

  beforeAll(async () => {
    cloud = await Cloud.create();
    cluster = new ProcessCluster(undefined, { machines: cloud });
    await cluster.startManager();
    for (const name of NAMES) await cluster.startNode({ name });
    await cluster.putCluster();
    for (const [name, spec] of Object.entries(TABLES)) await cluster.putTable(name, spec);
    await cluster.whenReady();
  });
  afterAll(() => cluster?.remove());

  /** Returns the nodes of the Together table's first slot, and those among them that are in its in-sync set. */
  async function readRoles(): Promise<{ leader: string; follower: string; members: string[] }> {
    const { tables, assignments, nodes } = await cluster.ask((client) => client.topology());
    const [slot] = [...assignments].find(([id]) => tables.get(id)?.name === "together")?.[1] ?? [];
    const { replicas, leader } = present(slot, "a slot");
    const names = replicas.map(({ node }) => nodes.get(node)?.name ?? "");
    const members = names.filter((_, index) => replicas[index]?.isSetMember);
    return { leader: names[leader] ?? "", follower: names[1 - leader] ?? "", members };
  }

  /** Returns a key of a slot that the node leads, or of the first slot if the node leads none of the table. */
  async function findKeyLedBy(name: string, table: string): Promise<string> {
    const { tables, assignments, nodes } = await cluster.ask((client) => client.topology());
    const slots = [...assignments].find(([id]) => tables.get(id)?.name === table)?.[1] ?? [];
    const led = slots.findIndex(({ replicas, leader }) =>
      replicas.some(({ node }, index) => index === leader && nodes.get(node)?.name === name),
    );
    return present(keysOf(table, slots.length)[Math.max(led, 0)], "a slot");
  }

  /** Each fault returns the function that ends it. */
  const FAULTS = {
    killed: async (name: string) => {
      await cluster.end("SIGKILL", [name]);
      return () => cluster.startNode({ name });
    },
    hung: async (name: string) => {
      cluster.signal("SIGSTOP", [name]);
      return () => cluster.signal("SIGCONT", [name]);
    },
    "cut off": async (name: string) => {
      await cloud.cut(name, [MANAGER, ...NAMES]);
      return () => cloud.heal();
    },
  };

  test("a rolling restart causes no error", async (context) => {
    const clients = await startClients(cluster.nodes);
    const pausesMs = [];
    for (const name of NAMES) {
      const others = clients.filter(({ node }) => node !== name);
      for (const { writer } of others) writer.longestPauseMs = 0;
      await cluster.end("SIGTERM", [name]);
      await advance(others);
      await cluster.bringBack(name);
      await advance(clients);
      pausesMs.push(Math.round(Math.max(...others.map(({ writer }) => writer.longestPauseMs))));
    }
    await context.annotate(`longest pauses: ${pausesMs.join(", ")} ms`);
    await expectNothingLost(clients);
    expect(errorsOf(clients)).toEqual([]);
  });

  test("reads and writes go on while the manager is down", async () => {
    const clients = await startClients(cluster.nodes);
    await cluster.end("SIGKILL", [MANAGER]);
    // These writes take longer than the lease and the detection time of a default cluster.
    await Promise.all(clients.map(({ writer }) => writer.advanced(1200)));
    await expectNothingLost(clients);
    expect(errorsOf(clients)).toEqual([]);
    await cluster.startManager();
    await cluster.putCluster(DEFAULT_FAILOVER);
  });

  test.for([
    ["follower", "killed"],
    ["follower", "hung"],
    ["leader", "killed"],
    ["leader", "hung"],
    ["leader", "cut off"],
  ] as const)("a %s is %s: writes resume, none is lost, and the node rejoins", async ([role, fault], context) => {
    await cluster.whenReady();
    const clients = await startClients(cluster.nodes);
    const victim = (await readRoles())[role];
    const others = clients.filter(({ node }) => node !== victim);
    const queueing = role === "leader" && fault === "killed" ? others : [];
    const queues = await Promise.all(
      queueing.map(async (client) => startJobQueue(client, await findKeyLedBy(victim, client.table))),
    );
    const end = await FAULTS[fault](victim);
    try {
      await expect.poll(async () => (await readRoles()).members, PATIENT).not.toContain(victim);
      await advance(others);
      await reportPauses(context, others);
      await Promise.all(queues.map((finish) => finish()));
    } finally {
      await end();
    }
    await expect.poll(async () => (await readRoles()).members, PATIENT).toContain(victim);
    await cluster.whenReady();
    await expectNothingLost(clients);
    expect(errorsOf(others).filter((text) => text !== OVERTAKEN)).toEqual([]);
    expect(others.map(({ writer }) => writer.disconnectCount)).toEqual(others.map(() => 0));
    if (role === "follower") expect(errorsOf(others.filter(({ table }) => table === "together"))).toEqual([]);
  });

  test("if a follower is out and the leader dies, the slots wait, and the status names the leader", async () => {
    await cluster.whenReady();
    const clients = await startClients(cluster.nodes);
    const { leader, follower } = await readRoles();
    await cluster.end("SIGKILL", [follower]);
    await expect.poll(async () => (await readRoles()).members, PATIENT).toEqual([leader]);
    await advance(clients.filter(({ node }) => node !== follower));
    await cluster.end("SIGKILL", [leader]);
    await cluster.startNode({ name: follower });
    await cluster.whenStatus("the follower's return", ({ nodes }) => nodes.alive === 2);
    const readNotes = async () => notesOf(await cluster.ask((client) => client.table("together"))).join("\n");
    await expect.poll(readNotes, PATIENT).toMatch(new RegExp(`bring ${leader} back`));
    expect(await readRoles()).toMatchObject({ leader, members: [leader] });
    await cluster.bringBack(leader);
    await expectNothingLost(clients);
  });
});

test("after pika down, the slots of a node that never returns are taken over without a lost write", async () => {
  const cluster = await LocalClusterProcess.create("sync", 3);
  onTestFinished(() => cluster.remove());
  const manifest = cluster.manifestOf({ nodes: { replicas: 3 } }, TABLES);
  expect(await cluster.up(cluster.writeManifest(manifest))).toMatchObject({ code: 0, stderr: "" });
  const [[lost] = []] = await cluster.holdersOf("together");
  const others = [0, 1, 2].filter((node) => node !== lost);
  const clients = await startClients(
    others.map((node) => ({ name: `node-${node}`, host: "127.0.0.1", port: cluster.clientPort(node) })),
  );
  expect(await cluster.down()).toMatchObject({ code: 0 });
  await Promise.all(clients.map(({ writer }) => writer.stop()));

  const isLost = `process.argv.includes(${JSON.stringify(cluster.dataOf(`node-${lost}`))})`;
  const hang = cluster.write("hang.mjs", `if (${isLost}) await new Promise(() => setInterval(() => {}, 1000));`);
  cluster.start(cluster.write("cluster.yaml", manifest), [], { environment: { NODE_OPTIONS: `--import=${hang}` } });
  await waitFor(() => cluster.findRecord());
  for (const { writer } of clients) writer.start();
  await expectNothingLost(clients);
  expect((await cluster.ask()).nodes.alive).toBe(2);
});
