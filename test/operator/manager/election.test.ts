import { afterAll, afterEach, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { OperatingError } from "../../../node/base/errors.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { Election } from "../../../operator/manager/election.ts";
import { LeaderSession } from "../../../operator/manager/leader-session.ts";
import type { Manager, ManagerOptions } from "../../../operator/manager/manager.ts";
import { MetadataKeys } from "../../../operator/manager/store/keys.ts";
import type { MetadataChange } from "../../../operator/manager/store/metadata-store.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { type Etcd, hasEtcd, startEtcd } from "../../support/managers/etcd.ts";
import {
  Playground,
  putClusterRequest,
  putTableRequest,
  type RunningManager,
  waitForLeader,
} from "../../support/managers/managers.ts";
import { MemoryMetadata, MemoryMetadataStore } from "../../support/managers/memory-metadata-store.ts";
import { PausableClock, PausableStore } from "../../support/managers/pausable.ts";
import { waitFor } from "../../support/wait-for.ts";

/** The shortest lease that etcd grants, for tests that wait for a lease to expire. */
const SHORT_LEASE = { leaseTtlMs: 2000 };

describe.runIf(hasEtcd())("three managers on one etcd", () => {
  const play = new Playground();
  let etcd: Etcd | undefined;
  let prefixCount = 0;
  beforeAll(async () => {
    etcd = await startEtcd();
  });
  afterEach(() => play.stop());
  afterAll(() => etcd?.stop());

  interface Member extends RunningManager {
    readonly clock: PausableClock;
    readonly pausable: PausableStore;
  }

  async function startThree(over: Partial<ManagerOptions> = {}): Promise<Member[]> {
    const prefix = `/pika/test/election-${prefixCount++}`;
    const members: Member[] = [];
    for (let i = 0; i < 3; i++) {
      const clock = new PausableClock();
      const pausable = new PausableStore(play.etcd(etcd?.url ?? "", clock));
      members.push({ ...(await play.manager(pausable, { prefix, clock, ...over })), clock, pausable });
    }
    return members;
  }

  const urlsOf = (members: readonly Member[]) => members.map(({ manager }) => manager.url);
  const managersOf = (members: readonly Member[]): Manager[] => members.map(({ manager }) => manager);
  const memberOf = (members: readonly Member[], manager: Manager): Member => {
    const member = members.find((candidate) => candidate.manager === manager);
    if (!member) throw new Error("the manager is one of the members");
    return member;
  };

  test("one manager leads, and the others forward calls to it", async () => {
    const members = await startThree();
    const leader = await waitForLeader(managersOf(members));
    expect(managersOf(members).filter(({ isLeading }) => isLeading)).toEqual([leader]);
    for (const manager of managersOf(members)) {
      const client = play.client([manager]);
      const status = await waitFor(() => client.status());
      expect(status.leader.url).toBe(leader.url);
      await waitFor(async () => (await client.status()).managers.length === 3);
    }
    const follower = managersOf(members).find((manager) => manager !== leader);
    const client = play.client(follower ? [follower] : []);
    await client.putTable("t", putTableRequest());
    await expect(client.putTable("t", { ...putTableRequest(), generation: 0 })).rejects.toMatchObject({
      code: "GenerationTooOld",
    });
  });

  test("a manager can stop even while its etcd does not answer", async () => {
    const members = await startThree(SHORT_LEASE);
    const member = memberOf(members, await waitForLeader(managersOf(members)));
    member.pausable.pause();
    // Wait until the manager has lost its lease, so that its requests to etcd are already hanging when it stops.
    await waitFor(() => !member.manager.isLeading);
    await member.manager.stop();
    expect(member.manager.isLeading).toBe(false);
  });

  test("when the leading manager stops, another takes over at the same epoch, and the nodes switch to it", async () => {
    const members = await startThree();
    const client = play.client(managersOf(members));
    const leader = await waitForLeader(managersOf(members));
    await client.putCluster(putClusterRequest(2));
    await client.putTable("t", putTableRequest({ slots: 8 }));
    const nodes = [await play.node([leader.url], { name: "a" }), await play.node(urlsOf(members), { name: "b" })];
    const before = await waitFor(async () => {
      const status = await client.status();
      return status.isReady ? status : undefined;
    });
    await waitFor(() => nodes[0]?.agent.managers.length === 3);
    await leader.stop();
    const next = await waitForLeader(managersOf(members).filter((manager) => manager !== leader));
    const after = await waitFor(async () => {
      const status = await client.status();
      return status.isReady ? status : undefined;
    });
    expect(after.leader.url).toBe(next.url);
    expect(after.clusterId).toBe(before.clusterId);
    // A new manager gives no new terms to nodes that did not restart.
    expect(after.epoch).toBe(before.epoch);
    await client.putTable("u", putTableRequest({ slots: 2 }));
    for (const { agent } of nodes) await waitFor(() => agent.current()?.tables.size === 2);
  });

  test("a leader that was paused beyond its lease writes nothing any more", async () => {
    const members = await startThree(SHORT_LEASE);
    const leader = await waitForLeader(managersOf(members));
    const old = memberOf(members, leader);
    const oldClient = play.client([leader]);
    await oldClient.putTable("before", putTableRequest());
    old.clock.pause();
    old.pausable.pause();
    // The old manager still believes that it leads, and accepts this request.
    // Its transaction reaches etcd only after another manager has taken over.
    const commit = vi.spyOn(old.pausable, "commit");
    const late = oldClient.putTable("late", putTableRequest()).catch(() => undefined);
    await waitFor(() => commit.mock.calls.length > 0);
    expect(leader.isLeading).toBe(true);
    const next = await waitForLeader(managersOf(members).filter((manager) => manager !== leader));
    const client = play.client([next]);
    await client.putTable("after", putTableRequest());
    old.pausable.resume();
    expect(await commit.mock.results[0]?.value).toEqual({ isCommitted: false });
    old.clock.resume();
    await late;
    await waitFor(() => !leader.isLeading);
    // The old leader now forwards calls to the new one. That may include the "late" request, if its caller was still waiting.
    const names = (await waitFor(() => oldClient.tables())).map(({ name }) => name);
    expect(names.filter((name) => name !== "late")).toEqual(["before", "after"]);
    expect(next.isLeading).toBe(true);
  });

  test("nodes keep their last topology when all managers stop, even across their own restart", async () => {
    const members = await startThree();
    const client = play.client(managersOf(members));
    await waitForLeader(managersOf(members));
    await client.putCluster(putClusterRequest(1));
    await client.putTable("t", putTableRequest({ slots: 8 }));
    const node = await play.node(urlsOf(members), { name: "a" });
    await waitFor(async () => (await client.status()).isReady);
    for (const { manager } of members) await manager.stop();
    const known = node.agent.current();
    expect(known?.assignments.size).toBe(1);
    await node.agent.stop();
    const again = await play.node(["http://127.0.0.1:1"], { ...node, name: "a" });
    expect(again.agent.current()?.epoch).toBe(known?.epoch);
    expect(again.agent.current()?.assignments).toEqual(known?.assignments);
    expect(again.agent.isConfirmed).toBe(false);
    // The restarted node has read the managers' addresses from its stored topology.
    expect(again.agent.managers).toEqual(expect.arrayContaining(urlsOf(members)));
  });

  test("tables of the maximum size can be stored in etcd and sent to the nodes", async () => {
    const members = await startThree({ heartbeatMs: 500, aliveMs: 2000 });
    const client = play.client(managersOf(members));
    await waitForLeader(managersOf(members));
    await client.putCluster(putClusterRequest(3));
    for (let i = 0; i < 2; i++) await client.putTable(`t${i}`, putTableRequest({ slots: 16384, replicas: 3 }));
    const nodes = [];
    for (const name of ["a", "b", "c"]) nodes.push(await play.node(urlsOf(members), { name }));
    for (const { agent } of nodes) await waitFor(() => agent.current()?.assignments.size === 2);
    const status = await waitFor(async () => {
      const now = await client.status();
      return now.isReady ? now : undefined;
    });
    expect(status.slots).toEqual({ total: 2 * 16384, withLeader: 2 * 16384, underReplicated: 0, lost: 0 });
  });

  test("the cluster continues with the same metadata after etcd was frozen", async () => {
    const members = await startThree(SHORT_LEASE);
    const client = play.client(managersOf(members));
    await waitForLeader(managersOf(members));
    await client.putTable("t", putTableRequest());
    const before = await client.cluster();
    await etcd?.pause();
    try {
      await waitFor(() => managersOf(members).every(({ isLeading }) => !isLeading), { what: "leases to run out" });
      await expect(client.status()).rejects.toMatchObject({ code: expect.stringMatching(/NoLeader|StoreUnavailable/) });
    } finally {
      etcd?.resume();
    }
    const after = await waitFor(() => client.cluster());
    expect(after.clusterId).toBe(before.clusterId);
    expect((await client.tables()).map(({ name }) => name)).toEqual(["t"]);
  });
});

test("a manager that cannot reach etcd stays live, and fails its readiness probe with the connection error", async () => {
  const play = new Playground();
  try {
    const { manager } = await play.manager(play.etcd("http://127.0.0.1:1"));
    const reason =
      /etcd at http:\/\/127\.0\.0\.1:1 does not answer: .*ECONNREFUSED 127\.0\.0\.1:1; check that it is running/;
    const unready = await waitFor(async () => {
      const ready = await fetch(`${manager.url}/readyz`);
      const text = await ready.text();
      return text === "no manager leads\n" ? undefined : [ready.status, text];
    });
    expect(unready).toEqual([503, expect.stringMatching(reason)]);
    expect((await fetch(`${manager.url}/healthz`)).status).toBe(200);
    await expect(play.client([manager]).status()).rejects.toMatchObject({
      code: "StoreUnavailable",
      message: expect.stringMatching(reason),
    });
  } finally {
    await play.stop();
  }
});

describe("a change of the leading manager with a frozen clock", () => {
  const play = new Playground();
  afterEach(() => play.stop());

  /** Starts two managers, and sends a call that reaches the leading one and is blocked there. */
  async function holdCall(through: "first" | "second") {
    const clock = new VirtualClock();
    const data = new MemoryMetadata(clock);
    const stores = [new PausableStore(new MemoryMetadataStore(data)), new MemoryMetadataStore(data)] as const;
    const { manager: first } = await play.manager(stores[0], { clock });
    await waitForLeader([first]);
    const { manager: second } = await play.manager(stores[1], { clock });
    await waitFor(() => second.unready.length === 0);
    const held = Promise.withResolvers<void>();
    const put = vi.spyOn(LeaderSession.prototype, "putTable");
    onTestFinished(() => put.mockRestore());
    put.mockImplementationOnce(async function (this: LeaderSession, ...args) {
      await held.promise;
      return this.putTable(...args);
    });
    const reply = play.client([{ first, second }[through]]).putTable("t", putTableRequest());
    await waitFor(() => put.mock.calls.length > 0);
    return { first, second, stores, reply, release: held.resolve };
  }

  test("a stopping leader forwards its in-flight call to its successor", async () => {
    const { first, second, reply, release } = await holdCall("first");
    const stopped = first.stop();
    await waitFor(() => !first.isLeading);
    release();
    await Promise.all([reply, stopped]);
    expect(await play.client([second]).tables()).toMatchObject([{ name: "t" }]);
  });

  test("a call that was forwarded to a hung leader is answered by the next leader", async () => {
    const { second, stores, reply } = await holdCall("second");
    stores[0].pause();
    const key = new MetadataKeys("/pika/test/demo").leader;
    await stores[1].commit({ compares: [], writes: [{ kind: "delete", key }] });
    await reply.finally(() => stores[0].resume());
    expect(await play.client([second]).tables()).toMatchObject([{ name: "t" }]);
  });
});

describe("one election in virtual time", () => {
  const keys = new MetadataKeys("/p");
  const self = { id: "a".repeat(32), url: "http://a:9230", maxFeatureLevel: 1 };
  const TTL_MS = SHORT_LEASE.leaseTtlMs;
  const unavailable = () => Promise.reject(new OperatingError("StoreUnavailable", "no answer"));

  function setUp(storeClock?: VirtualClock) {
    const clock = new VirtualClock();
    const data = new MemoryMetadata(storeClock ?? clock);
    const store = new MemoryMetadataStore(data);
    const tokens: number[] = [];
    const election = new Election(
      { self, leaseTtlMs: TTL_MS },
      {
        store,
        keys,
        clock,
        logger: silentLogger,
        onElected: (token) => tokens.push(token),
        onDeposed: () => undefined,
        onMembers: () => undefined,
      },
    );
    return { clock, data, store, election, tokens };
  }

  test("a manager that resigns and is re-elected holds the leader key, even if its old lease was not revoked", async () => {
    const { clock, store, election, tokens } = setUp();
    const grantLease = store.grantLease.bind(store);
    store.grantLease = async (ttlMs) => Object.assign(await grantLease(ttlMs), { revoke: unavailable });
    const seen: string[] = [];
    const onChanges = (changes: readonly MetadataChange[]) => {
      for (const { kind } of changes) seen.push(`${kind} while ${election.isLeading ? "leading" : "not leading"}`);
    };
    store.watch({ prefix: keys.leader, afterRevision: 0 }, { onChanges, onLost: () => undefined });
    await clock.advanceAsync(0);
    await election.start();
    await clock.advanceAsync(TTL_MS);
    election.resign("a test");
    await clock.advanceAsync(2 * TTL_MS);
    expect(seen).toEqual(["put while not leading", "put while not leading"]);
    expect(election.isLeading).toBe(true);
    expect(tokens).toEqual([tokens[0], tokens[0]]);
    await election.stop();
  });

  test("one slow response from the store does not end the leadership", async () => {
    const { clock, store, election, tokens } = setUp();
    await election.start();
    await clock.advanceAsync(TTL_MS);
    const list = store.list.bind(store);
    store.list = async (prefix) => {
      store.list = list;
      await new Promise<void>((resolve) => void clock.after(2 * TTL_MS, resolve));
      return list(prefix);
    };
    await clock.advanceAsync(3 * TTL_MS);
    expect([election.isLeading, tokens.length]).toEqual([true, 1]);
    await election.stop();
  });

  test("a manager that still holds the leader key after a store outage resumes leading, even if the store refuses writes", async () => {
    const { clock, store, election, tokens } = setUp(new VirtualClock());
    const grantLease = store.grantLease.bind(store);
    let isDown = false;
    store.grantLease = async (ttlMs) => {
      const lease = await grantLease(ttlMs);
      return Object.assign(lease, { keepAlive: () => (isDown ? unavailable() : Promise.resolve()) });
    };
    await election.start();
    await clock.advanceAsync(TTL_MS);
    isDown = true;
    await clock.advanceAsync(2 * TTL_MS);
    expect(election.isLeading).toBe(false);
    isDown = false;
    store.commit = unavailable;
    await clock.advanceAsync(TTL_MS);
    expect([election.isLeading, tokens]).toEqual([true, [tokens[0], tokens[0]]]);
    await election.stop();
  });

  test("a manager that keeps losing its lease uses a longer TTL, and later returns to the short one", async () => {
    const storeClock = new VirtualClock();
    const { clock, store, election } = setUp(storeClock);
    const grant = vi.spyOn(store, "grantLease");
    await election.start();
    for (let i = 0; i < 2; i++) {
      await clock.advanceAsync(TTL_MS);
      await storeClock.advanceAsync(2 * TTL_MS);
    }
    await clock.advanceAsync(610_000);
    expect([election.isLeading, grant.mock.calls.flat()]).toEqual([true, [TTL_MS, TTL_MS, 6000, TTL_MS]]);
    await election.stop();
  });

  test("a manager retries a failed registration in the store without leaking a lease", async () => {
    const { clock, data, store, election } = setUp();
    const commit = store.commit.bind(store);
    store.commit = () => {
      store.commit = commit;
      return unavailable();
    };
    await election.start();
    await clock.advanceAsync(TTL_MS);
    expect((await store.list(keys.managers)).entries.map(({ key }) => key)).toEqual([keys.manager(self.id)]);
    expect(data.leases.size).toBe(1);
    await election.stop();
  });
});
