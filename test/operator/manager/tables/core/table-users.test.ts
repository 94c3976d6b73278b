import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { present } from "../../../../../node/base/assert.ts";
import { randomHex } from "../../../../../node/base/auth/mac.ts";
import type { TableSpec } from "../../../../../node/meta/api/manager-api.ts";
import type { UserChange } from "../../../../../node/meta/api/users-api.ts";
import { listDynamic, MAX_USERS_OF_KIND, measureUsers } from "../../../../../node/meta/tables/table-users.ts";
import { MAX_DYNAMIC_BYTES } from "../../../../../node/meta/tables/user-changes.ts";
import { decodeTopology, encodeTopology } from "../../../../../node/meta/topology/codec.ts";
import { applyDelta, diffTopology } from "../../../../../node/meta/topology/delta.ts";
import {
  type ClusterState,
  emptyState,
  findTable,
  toTopology,
} from "../../../../../operator/manager/core/cluster-state.ts";
import { putTable } from "../../../../../operator/manager/core/desired-state.ts";
import { rebuildFrom } from "../../../../../operator/manager/recovery/core/rebuild.ts";
import { MetadataKeys } from "../../../../../operator/manager/store/keys.ts";
import { MAX_TRANSACTION_BYTES, transactionBytes } from "../../../../../operator/manager/store/metadata-store.ts";
import { diffStates } from "../../../../../operator/manager/store/state-diff.ts";
import {
  MAX_CLUSTER_BYTES,
  MAX_DECLARED_BYTES,
  REMEMBERED_CHANGES,
  relayChange,
} from "../../../../../operator/manager/tables/core/table-users.ts";
import { clusterWith, tableSpec } from "../../../../support/managers/cluster-states.ts";
import { budget } from "../../../../support/random-budget.ts";
import { CLUSTER } from "../../../../support/topology-arbitrary.ts";

const HASH = "a".repeat(64);
const user = (name: string, rules = "+get ~*") => ({ name, rules, passwordHashes: [HASH] });
const set = (name: string, ...words: string[]): UserChange => ({ action: "set", name, words });
const longPattern = (length: number) => `~${"k".repeat(length)}`;

/** A cluster state in which each change raises the epoch, as the executor's commits do. */
class Metadata {
  state: ClusterState = clusterWith([""]);

  put(name: string, spec: Partial<TableSpec> = {}) {
    const request = { owner: "o", generation: 1, spec: tableSpec({ slots: 1, ...spec }) };
    const result = putTable(this.state, { name, request, nowMs: 0, hashSeed: "0".repeat(16) });
    if (!result.ok) return result.fault;
    this.#commit(result.state);
    return undefined;
  }

  /** Applies a user change that a node has relayed. Returns the number of deleted users, or the refusal's message. */
  relay(name: string, change: UserChange, id = randomHex(16)): number | string {
    const result = relayChange(this.state, { id, table: this.record(name).table.id, knownEpoch: 0, change });
    if (!result.ok) return result.message;
    this.#commit(result.state);
    return result.deletedCount;
  }

  record(name: string) {
    return present(findTable(this.state, name), "the table");
  }

  users(name = "t") {
    return this.record(name).table.users ?? [];
  }

  #commit(state: ClusterState): void {
    if (state !== this.state) this.state = { ...state, epoch: state.epoch + 1 };
  }
}

describe("a table spec with users", () => {
  test("is stored unchanged, and nodes get its users sorted, normalised and marked as declared", () => {
    const metadata = new Metadata();
    const spec = { users: [user("b"), user("a", "off")], quota: { maxBytes: 9 }, redisVersion: "7.4" } as const;
    expect(metadata.put("t", { ...spec, clientRouting: "Standalone" })).toBeUndefined();
    const { table, spec: stored } = metadata.record("t");
    expect(stored).toMatchObject(spec);
    expect(table).toMatchObject({ quota: { maxBytes: 9 }, redisVersion: "7.4", clientRouting: "Standalone" });
    expect(table.users).toMatchObject([
      { name: "a", rules: expect.stringMatching(/^off /), isDeclared: true },
      { name: "b", rules: expect.stringMatching(/^on ~\* .*\+get$/), isDeclared: true },
    ]);
    const before = metadata.state;
    metadata.put("t", { ...spec, clientRouting: "Standalone" });
    expect(metadata.state).toBe(before);
    metadata.put("t", { ...spec, clientRouting: "Standalone", users: spec.users.toReversed() });
    expect(metadata.record("t").spec.users?.[0]?.name).toBe("a");
    expect(metadata.record("t").table).toBe(table);
    metadata.put("t");
    expect(JSON.stringify(metadata.record("t").table)).not.toMatch(/users|quota|redisVersion|Standalone/);
  });

  test.each<[Partial<TableSpec>, string, string]>([
    [{ users: [user("a"), user("b", "+nosuch")] }, "spec.users.1.rules", "user b: rule '+nosuch'"],
    [{ users: [user("a", "nopass")] }, "spec.users.0.rules", "passwords"],
    [{ users: [user("a"), user("a")] }, "spec.users.1.name", "another user has this name"],
    [{ users: [user("logs")] }, "spec.users.0.name", "t_logs is the name of a table"],
    [{ users: Array.from({ length: MAX_USERS_OF_KIND + 1 }, (_, i) => user(`u${i}`)) }, "spec.users", "128 users"],
    [{ users: Array.from({ length: 70 }, (_, i) => user(`u${i}`, longPattern(4000))) }, "spec.users", "256 KiB"],
    [{ quota: { evictionPolicy: "allkeys-lru" } }, "spec.quota.evictionPolicy", "needs quota.maxBytes"],
  ])("is refused with the invalid field (case %#)", (spec, path, text) => {
    const metadata = new Metadata();
    metadata.put("t", { users: [user("a")] });
    metadata.put("t_logs");
    expect(metadata.put("t", spec)).toMatchObject({ path, message: expect.stringContaining(text) });
  });

  test("reserves its login names <table>_<user>, so that a table and a login can never have the same name", () => {
    const metadata = new Metadata();
    metadata.put("a_b", { users: [user("declared")] });
    metadata.relay("a_b", set("dynamic"));
    for (const name of ["a_b_declared", "a_b_dynamic"]) expect(metadata.put(name)).toMatchObject({ code: "NameInUse" });
    expect(metadata.put("a_b_other")).toBeUndefined();
    expect(metadata.relay("a_b", set("other"))).toContain("'a_b_other' is the name of a table");
  });

  test("advances credentialsEpoch when a declared user changes, while ACL SETUSER advances only usersEpoch", () => {
    const metadata = new Metadata();
    metadata.put("t", { users: [user("a")] });
    metadata.put("t", { users: [user("a", "+set")] });
    const { epoch } = metadata.state;
    metadata.relay("t", set("b"));
    metadata.put("t", { users: [user("a", "+set")] });
    expect(metadata.record("t")).toMatchObject({ credentialsEpoch: epoch, usersEpoch: epoch + 1 });
  });
});

describe("an ACL change that a node relays", () => {
  test("is applied only once, and a retry with the same id gets the original reply", () => {
    const metadata = new Metadata();
    metadata.put("t");
    const [added, deleted] = [randomHex(16), randomHex(16)];
    for (let i = 0; i < 2; i++) metadata.relay("t", set("a", "(+get ~x)"), added);
    expect(metadata.users()[0]?.rules.match(/\(/g)).toHaveLength(1);
    const remove = () => metadata.relay("t", { action: "delete", names: ["a", "a", "none"] }, deleted);
    expect(remove()).toBe(1);
    metadata.relay("t", set("a"));
    expect([remove(), metadata.users().length]).toEqual([1, 1]);
    for (let i = 0; i < 2 * REMEMBERED_CHANGES; i++) metadata.relay("t", set("a", i % 2 ? "off" : "on"));
    expect(metadata.record("t").userChanges).toHaveLength(REMEMBERED_CHANGES);
  });

  test("changes nothing if a rule is invalid, or the user is declared in the spec", () => {
    const metadata = new Metadata();
    metadata.put("t", { users: [user("d")] });
    metadata.relay("t", set("a"));
    const before = metadata.state;
    expect(metadata.relay("t", set("a", "on", "+nosuch"))).toContain("modifier '+nosuch'");
    expect(metadata.relay("t", set("a", ">plain"))).not.toContain("plain");
    expect(metadata.relay("t", set("d", "off"))).toContain("'t_d' is declared");
    expect(metadata.relay("t", { action: "delete", names: ["a", "d"] })).toContain("'t_d' is declared");
    expect(metadata.state).toBe(before);
  });
});

describe("the size limits of users", () => {
  /** Adds users as ACL SETUSER does until one is refused, and returns the refusal's message. */
  function fill(metadata: Metadata, table: string, rule: string): string {
    for (let i = 0; ; i++) {
      const result = metadata.relay(table, set(`dynamic${i}`, rule));
      if (typeof result === "string") return result;
    }
  }
  const largest = Array.from({ length: 64 }, (_, i) => user(`u${i}`, longPattern(3900)));

  test("are low enough that a table with the maximum of users fits into one store transaction", () => {
    const metadata = new Metadata();
    metadata.put("t");
    metadata.put("many");
    expect(fill(metadata, "many", "on")).toContain("at most 128 users");
    const declared = Array.from({ length: MAX_USERS_OF_KIND }, (_, i) => user(`u${i}`));
    expect(metadata.put("many", { users: declared })).toBeUndefined();
    expect(fill(metadata, "t", longPattern(1000))).toContain("at most 64 KiB");
    const before = metadata.state;
    expect(metadata.put("t", { users: largest })).toBeUndefined();
    expect(measureUsers(metadata.users())).toBeGreaterThan(0.97 * (MAX_DECLARED_BYTES + MAX_DYNAMIC_BYTES));
    const [draft] = diffStates(before, metadata.state, new MetadataKeys("/p"));
    expect(transactionBytes({ compares: [], writes: draft?.writes ?? [] })).toBeLessThan(MAX_TRANSACTION_BYTES);
    expect(decodeTopology(encodeTopology(toTopology(metadata.state, []))).ok).toBe(true);
  });

  test("cap the size of the topology, but a change that shrinks the users is accepted even at the limit", () => {
    const metadata = new Metadata();
    for (let i = 0; i < 4; i++) expect(metadata.put(`d${i}`, { users: largest })).toBeUndefined();
    expect(metadata.put("over", { users: largest })?.message).toContain("all tables");
    expect(metadata.put("d0", { users: largest.slice(1) })).toBeUndefined();
    let count = 0;
    do metadata.put(`t${++count}`);
    while (!fill(metadata, `t${count}`, longPattern(4000)).includes("all tables"));
    expect(JSON.stringify(encodeTopology(toTopology(metadata.state, []))).length).toBeLessThan(
      2.05 * MAX_CLUSTER_BYTES,
    );
    expect(metadata.relay("t1", set("dynamic0", "reset"))).toBe(0);
  });
});

test("after random user changes, a table's users match a reference model and survive a metadata rebuild from the nodes", async () => {
  const names = fc.subarray(["a", "b", "c", "d"]);
  const step = fc.oneof(
    fc.record({ kind: fc.constantFrom("put", "delete"), names }),
    fc.record({ kind: fc.constant("set"), names: names.filter(({ length }) => length === 1) }),
  );
  const check = (steps: readonly { kind: string; names: string[] }[]) => {
    const metadata = new Metadata();
    metadata.put("t");
    /** The reference model: for each user, whether it is declared in the spec, and the step that created it. */
    const model = new Map<string, { isDeclared: boolean; life: number }>();
    const lives = new Map<string, number>();
    let seen = toTopology(metadata.state, []);
    for (const [life, { kind, names }] of steps.entries()) {
      const isRefused = kind !== "put" && names.some((name) => model.get(name)?.isDeclared);
      const [first = ""] = names;
      if (kind === "put") {
        metadata.put("t", { users: names.map((name) => user(name)), quota: { maxBytes: life + 1 } });
        for (const [name, { isDeclared }] of model) if (isDeclared !== names.includes(name)) model.delete(name);
        for (const name of names) if (!model.has(name)) model.set(name, { isDeclared: true, life });
      } else {
        const result = metadata.relay("t", kind === "set" ? set(first, `~${life}`) : { action: "delete", names });
        if (isRefused) expect(result).toContain("is declared");
        else if (kind === "delete") expect(result).toBe(names.filter((name) => model.delete(name)).length);
        else if (!model.has(first)) model.set(first, { isDeclared: false, life });
      }
      const topology = toTopology(metadata.state, []);
      const applied = applyDelta(seen, JSON.parse(JSON.stringify(diffTopology(seen, topology))));
      seen = applied.ok ? applied.value : expect.unreachable(applied.message);
      expect(seen.tables).toEqual(topology.tables);
      expect(metadata.users().map(({ name, isDeclared = false }) => [name, isDeclared])).toEqual(
        [...model.keys()].toSorted().map((name) => [name, model.get(name)?.isDeclared]),
      );
      for (const { name, id } of metadata.users()) {
        const key = `${name} ${id}`;
        lives.set(key, lives.get(key) ?? model.get(name)?.life ?? -1);
        expect(lives.get(key), "an id belongs to one life of a user").toBe(model.get(name)?.life);
      }
    }
    const before = metadata.users();
    const input = { nowMs: 0, isHeard: () => true, wasDeclared: () => false, positionOf: () => undefined };
    const { quota, users } = metadata.record("t").spec;
    metadata.state = rebuildFrom(emptyState(CLUSTER), seen, input);
    expect(metadata.record("t").spec.quota).toEqual(quota);
    expect(metadata.record("t").spec.users?.length ?? 0).toBe(before.length - listDynamic(before).length);
    metadata.put("t", { quota, users });
    expect(metadata.users()).toEqual(before);
  };
  await fc.assert(fc.property(fc.array(step, { maxLength: 20 }), check), { numRuns: budget(60) });
});
