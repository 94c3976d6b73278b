import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { delay } from "../../../node/base/clock.ts";
import { silentLogger } from "../../../node/base/log.ts";
import type { Lease } from "../../../operator/kube/core/lease-record.ts";
import { KubeClient } from "../../../operator/kube/kube-client.ts";
import { LeaseElector } from "../../../operator/kube/lease-elector.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { MemoryApi } from "../../support/operator/memory-api.ts";

const PATH = "/apis/coordination.k8s.io/v1/namespaces/ns/leases/lease";

interface Member {
  readonly elector: LeaseElector;
  readonly changes: boolean[];
  /** While true, this member's requests fail. */
  isCutOff: boolean;
  /** If true, the API server executes this member's next request, but the response is lost. */
  losesAnswer: boolean;
}

let api: MemoryApi;
let clock: VirtualClock;
let members: Member[];

function join(identity: string, random = 0.5): Member {
  const changes: boolean[] = [];
  const own = {
    send: async (request: Parameters<MemoryApi["send"]>[0]) => {
      if (member.isCutOff) throw new Error("cut off");
      const answer = await api.send(request);
      if (!member.losesAnswer) return answer;
      member.losesAnswer = false;
      await delay(clock, 5_000);
      throw new Error("timed out");
    },
    open: () => api.open(),
    close: () => {},
  };
  const elector = new LeaseElector(
    { identity, namespace: "ns", name: "lease", durationMs: 15_000, renewDeadlineMs: 10_000, retryMs: 2_000 },
    {
      client: new KubeClient(own),
      clock,
      random: () => random,
      logger: silentLogger,
      onChange: (isLeading) => changes.push(isLeading),
    },
  );
  const member: Member = { elector, changes, isCutOff: false, losesAnswer: false };
  members.push(member);
  return member;
}

const holder = () => (api.objects.get(PATH) as Lease | undefined)?.spec?.holderIdentity;
const fresh = () => members.filter(({ elector }) => elector.isFresh).length;

/** Advances the clock, and checks every 250 ms that there is at most one leader. */
async function pass(ms: number): Promise<void> {
  for (let at = 0; at < ms; at += 250) {
    await clock.advanceAsync(250);
    expect(fresh()).toBeLessThanOrEqual(1);
  }
}

beforeEach(() => {
  api = new MemoryApi();
  clock = new VirtualClock();
  members = [];
});
afterEach(() => Promise.all(members.map(({ elector }) => elector.stop())));

test("a lone elector becomes leader, and renews its Lease without reading it again", async () => {
  const a = join("a");
  await a.elector.start();
  await pass(60_000);
  expect(a.changes).toEqual([true]);
  expect(api.requests.filter((request) => request.startsWith("get"))).toHaveLength(1);
  expect(api.requests.length).toBeLessThan(45);
});

test("a lost response to a Lease renewal does not end the leadership", async () => {
  const a = join("a", 0.99);
  await a.elector.start();
  await pass(1000);
  a.losesAnswer = true;
  await pass(30_000);
  expect(a.changes).toEqual([true]);
});

test("exactly one of two electors that start together becomes leader", async () => {
  const [a, b] = [join("a"), join("b")];
  await Promise.all([a.elector.start(), b.elector.start()]);
  await pass(30_000);
  expect(fresh()).toBe(1);
});

describe("the standby elector", () => {
  let a: Member;
  let b: Member;
  beforeEach(async () => {
    a = join("a");
    await a.elector.start();
    await pass(1000);
    b = join("b");
    await b.elector.start();
    await pass(10_000);
    expect(a.elector.isFresh).toBe(true);
  });

  test.each([0, 750])(
    "takes over within half a second after the leader releases the Lease: release after %i ms",
    async (laterMs) => {
      await pass(laterMs);
      await a.elector.stop();
      expect(holder()).toBe("");
      await pass(500);
      expect(b.elector.isFresh).toBe(true);
    },
  );

  test("takes over promptly if the leader stops while a Lease renewal is still in flight", async () => {
    const gate = Promise.withResolvers<void>();
    const { length } = api.requests;
    api.gate = gate.promise;
    while (!api.requests.slice(length).some((request) => request.startsWith("update"))) await pass(250);
    const stopped = a.elector.stop();
    api.gate = Promise.resolve();
    gate.reject(new Error("aborted"));
    await stopped;
    expect(holder()).toBe("");
    await pass(2_500);
    expect(b.elector.isFresh).toBe(true);
  });

  test("keeps a Lease that it took while the old leader was stopping", async () => {
    const lease = api.objects.get(PATH) as Lease;
    api.put(PATH, { ...lease, spec: { ...lease.spec, holderIdentity: "b" } });
    await a.elector.stop();
    expect(holder()).toBe("b");
  });

  test("takes over from a partitioned leader only after that leader has stepped down", async () => {
    a.isCutOff = true;
    await pass(10_000);
    expect(a.changes).toEqual([true, false]);
    expect(b.elector.isFresh).toBe(false);
    await pass(10_000);
    expect(b.elector.isFresh).toBe(true);
    a.isCutOff = false;
    await pass(30_000);
    expect([a.elector.isFresh, b.elector.isFresh]).toEqual([false, true]);
  });

  test("does not take over if the leader is partitioned for less than its renewal deadline", async () => {
    a.isCutOff = true;
    await pass(7_000);
    a.isCutOff = false;
    await pass(30_000);
    expect(a.changes).toEqual([true]);
  });

  test("competes with the former leader after a third process takes the Lease and lets it expire, and exactly one of the two wins", async () => {
    const lease = api.objects.get(PATH) as Lease;
    api.put(PATH, { ...lease, spec: { ...lease.spec, holderIdentity: "stranger" } });
    await pass(2_500);
    expect(a.changes).toEqual([true, false]);
    await pass(20_000);
    expect(fresh()).toBe(1);
  });
});

describe("a Lease that was deleted", () => {
  beforeEach(async () => {
    for (const identity of ["a", "b"]) {
      await join(identity).elector.start();
      await pass(2000);
    }
    api.objects.delete(PATH);
  });

  test("is recreated by the leader, which keeps leading", async () => {
    await pass(30_000);
    expect(members.map(({ changes }) => changes)).toEqual([[true], []]);
  });

  test("is taken by the standby only after a partitioned leader has stepped down", async () => {
    if (members[0]) members[0].isCutOff = true;
    await pass(20_000);
    expect(members.map(({ changes }) => changes)).toEqual([[true, false], [true]]);
  });
});

test("a jump of the wall clock does not change the leader", async () => {
  const [a, b] = [join("a"), join("b")];
  await a.elector.start();
  await b.elector.start();
  await pass(5000);
  clock.jumpWall(86_400_000);
  await pass(20_000);
  clock.jumpWall(-2 * 86_400_000);
  await pass(20_000);
  expect([a.changes, b.changes]).toEqual([[true], []]);
});

test("a renewed Lease is valid from when the renewal was sent, not from when its late response arrived", async () => {
  const a = join("a");
  await a.elector.start();
  await pass(1000);
  const gate = Promise.withResolvers<void>();
  api.gate = gate.promise;
  await pass(9_000);
  gate.resolve();
  await clock.advanceAsync(0);
  expect(a.elector.isFresh).toBe(true);
  api.gate = Promise.withResolvers<void>().promise;
  await pass(10_000);
  expect(a.elector.isFresh).toBe(false);
  api.gate = Promise.resolve();
  a.isCutOff = true;
  members = [];
});
