import { afterEach, describe, expect, test } from "vitest";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { RelayedUsers, type RelayedUsersDeps } from "../../../node/member/relayed-users.ts";
import type { ChangeUsersRequest } from "../../../node/meta/api/users-api.ts";
import type { QuotaReport } from "../../../node/meta/reports/quota-report.ts";
import { MAX_WAITING_CHANGES, USER_CHANGE_TIMEOUT_MS } from "../../../node/meta/tables/user-store.ts";
import { toTopology } from "../../../operator/manager/core/cluster-state.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";
import { clusterWith, withTable } from "../../support/managers/cluster-states.ts";
import { Playground, putClusterRequest, putTableRequest, waitForLeader } from "../../support/managers/managers.ts";
import { waitFor } from "../../support/wait-for.ts";

describe("a node with a running manager", () => {
  const playground = new Playground();
  afterEach(() => playground.stop());

  /** Starts a manager and nodes. With a long `heartbeatMs`, a change is confirmed only if it triggers a heartbeat itself. */
  async function start(heartbeatMs: number, quotas: () => QuotaReport[] = () => []) {
    const { manager } = await playground.manager(await playground.embedded(), { heartbeatMs, aliveMs: 60_000 });
    await waitForLeader([manager]);
    const client = playground.client([manager]);
    await client.putCluster(putClusterRequest(2));
    await client.putTable("t", putTableRequest({ slots: 1, quota: { maxBytes: 100, maxOpsPerSecond: 10 } }));
    const nodes = [];
    for (let i = 0; i < 2; i++) {
      const { agent } = await playground.node([manager.url], { load: () => ({ quotas: quotas() }) });
      const users = new RelayedUsers({ agent, clock: new SystemClock(), log: silentLogger });
      await users.start();
      playground.defer(() => users.stop());
      await waitFor(() => agent.isConfirmed);
      nodes.push({ agent, store: users.store, users: () => [...(agent.current()?.tables.values() ?? [])][0]?.users });
    }
    return { manager, client, nodes };
  }

  test("concurrent ACL changes from two nodes are all applied, and each resolves once every node has it", async () => {
    const { client, nodes } = await start(30_000);
    const patterns = Array.from({ length: 10 }, (_, i) => `~key${i}:*`);
    const change = async (pattern: string, i: number) => {
      await nodes[i % 2]?.store.setUser("t", "job", [pattern]);
      for (const node of nodes) expect(node.users()?.[0]?.rules).toContain(pattern);
    };
    await Promise.all(patterns.map(change));
    expect(nodes[0]?.users()?.[0]?.rules.match(/~/g)).toHaveLength(patterns.length);
    await expect(nodes[0]?.store.setUser("t", "job", ["+nosuch"])).rejects.toThrow(/^Error in ACL SETUSER modifier/);
    await expect(nodes[0]?.store.setUser("t", "a_b", [])).rejects.toThrow("the user's name, after 't_', must be");
    expect(await nodes[1]?.store.deleteUsers("t", ["job", "no such name"])).toBe(1);
    expect(nodes.map((node) => node.users())).toEqual([undefined, undefined]);
    const { epoch } = await client.status();
    expect((await client.nodes()).map(({ knownEpoch }) => knownEpoch)).toEqual([epoch, epoch]);
  });

  test("the manager sums the nodes' quota reports in the table's status and in its metrics", async () => {
    let reports: QuotaReport[] = [];
    const { manager, client } = await start(50, () => reports);
    const { id, quota } = await client.table("t");
    expect(quota).toEqual({ isFull: false, isThrottled: false, opsPerSecond: 0, evictedKeys: 0 });
    reports = [{ table: id, isFull: true, isThrottled: false, opsPerSecond: 4, evictedKeys: 7 }];
    const summed = { isFull: true, isThrottled: false, opsPerSecond: 8, evictedKeys: 14 };
    await expect.poll(async () => (await client.table("t")).quota).toEqual(summed);
    const metrics = async () => await (await fetch(`${manager.url}/metrics`)).text();
    expect(await metrics()).toMatch(/^pika_manager_tables_full_count 1$.*^pika_manager_tables_throttled_count 0$/ms);
    await client.putTable("t", putTableRequest({ slots: 1 }));
    expect(await client.table("t")).not.toHaveProperty("quota");
    expect(await metrics()).toContain("pika_manager_tables_full_count 0");
  });
});

describe("an ACL change that no manager confirms", () => {
  function start(answer: (timeoutMs: number, clock: VirtualClock) => Promise<object>) {
    const clock = new VirtualClock();
    const topology = toTopology(withTable(clusterWith([""]), "t"), []);
    const sent: ChangeUsersRequest[] = [];
    const ask = (_method: string, _path: string, call: { body: ChangeUsersRequest; timeoutMs: number }) => {
      sent.push(call.body);
      return answer(call.timeoutMs, clock);
    };
    const agent = { ask, current: () => topology, onChange: () => () => {}, heartbeatNow: () => {} };
    const { store } = new RelayedUsers({ agent: agent as RelayedUsersDeps["agent"], clock, log: silentLogger });
    const errors: string[] = [];
    const change = () => void store.setUser("t", "a", []).catch((error: Error) => errors.push(error.message));
    return { clock, sent, errors, change };
  }
  const fail = (code: string, refusal?: string) => new OperatingError(code, "at 10.0.0.1", { data: { refusal } });

  test.each<[string, Parameters<typeof start>[0], RegExp]>([
    ["refuses connections", () => Promise.reject(fail("HttpFailed")), /^no manager confirmed .* outcome is unknown/],
    ["hangs", (ms, clock) => delay(clock, ms).then(() => Promise.reject(fail("HttpFailed"))), /outcome is unknown/],
    ["rate-limits the table's changes", () => Promise.reject(fail("TooManyChanges", "too often")), /^too often$/],
    ["sends no topology", async () => ({ epoch: 99, deletedCount: 0 }), /is stored, but did not reach this node/],
  ])("times out with the reason if the manager %s", async (_, answer, message) => {
    const { clock, sent, errors, change } = start(answer);
    change();
    await clock.advanceAsync(USER_CHANGE_TIMEOUT_MS - 1);
    expect(errors).toEqual([]);
    await clock.advanceAsync(1);
    expect(errors).toEqual([expect.stringMatching(message)]);
    expect(errors.join()).not.toContain("10.0.0.1");
    expect(new Set(sent.map(({ id }) => id)).size).toBe(1);
  });

  test("fails immediately if too many changes are already waiting", async () => {
    const { clock, errors, change } = start(() => Promise.reject(fail("HttpFailed")));
    for (let i = 0; i <= MAX_WAITING_CHANGES; i++) change();
    await clock.advanceAsync(1);
    expect(errors).toEqual([expect.stringContaining("too many changes")]);
    await clock.advanceAsync(USER_CHANGE_TIMEOUT_MS);
    expect(errors).toHaveLength(MAX_WAITING_CHANGES + 1);
  });
});
