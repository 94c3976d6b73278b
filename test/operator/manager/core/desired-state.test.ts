import { describe, expect, test } from "vitest";
import { present } from "../../../../node/base/assert.ts";
import { tableId } from "../../../../node/meta/ids.ts";
import { MAX_TABLES } from "../../../../node/meta/schemas.ts";
import { emptyState, findTable } from "../../../../operator/manager/core/cluster-state.ts";
import { deleteTable, putCluster, putTable } from "../../../../operator/manager/core/desired-state.ts";
import { clusterWith, tableSpec, withTable } from "../../../support/managers/cluster-states.ts";
import { CLUSTER } from "../../../support/topology-arbitrary.ts";

const state = withTable(clusterWith(["", ""]), "t");
const put = (over: object) =>
  putTable(state, {
    name: "t",
    request: { owner: "o", generation: 2, spec: tableSpec(), ...over },
    nowMs: 0,
    hashSeed: "f".repeat(16),
  });
const codeOf = (result: ReturnType<typeof put>) => (result.ok ? "ok" : `${result.fault.code} ${result.fault.path}`);

describe("desired state", () => {
  test("refuses a request with an older generation, or from another owner that does not present the cluster id", () => {
    expect(codeOf(put({}))).toBe("ok");
    expect(codeOf(put({ generation: 1 }))).toBe("ok");
    expect(codeOf(put({ generation: 0 }))).toBe("GenerationTooOld generation");
    expect(codeOf(put({ owner: "x", generation: 9 }))).toBe("OtherOwner owner");
    expect(codeOf(put({ owner: "x", generation: 0, adopt: "d".repeat(32) }))).toBe("OtherOwner adopt");
    expect(codeOf(put({ owner: "x", generation: 0, adopt: CLUSTER }))).toBe("ok");
    const spec = { nodes: 1, adminPasswordHashes: [] };
    expect(codeOf(putCluster(state, { owner: "o", generation: 0, spec }))).toBe("GenerationTooOld generation");
    expect(codeOf(putCluster(emptyState(CLUSTER), { owner: "any", generation: 0, spec }))).toBe("ok");
    expect(codeOf(deleteTable(state, "t", { owner: "x", generation: 1 }))).toBe("OtherOwner owner");
    expect(codeOf(deleteTable(state, "u", { owner: "o", generation: 1 }))).toBe("NotFound undefined");
  });

  test("putting an unchanged table returns the same state, so nothing is stored", () => {
    expect(put({ generation: 1 })).toEqual({ ok: true, state });
    const isSameState = (over: object) => {
      const result = put({ generation: 1, ...over });
      return result.ok && result.state === state;
    };
    expect(isSameState({})).toBe(true);
    for (const over of [{ replicas: 1 }, { clientRouting: "Redirect" as const }, { passwordHashes: ["a"] }]) {
      expect(isSameState({ spec: tableSpec(over) })).toBe(false);
    }
    expect(isSameState({ generation: 2 })).toBe(false);
  });

  test("a new table is refused if it would exceed the limit of replicas per node", () => {
    let grown = clusterWith(["", "", ""]);
    const create = (name: string, replicas: number) => {
      const spec = tableSpec({ slots: 16_384, replicas });
      return putTable(grown, {
        name,
        request: { owner: "o", generation: 1, spec },
        nowMs: 0,
        hashSeed: "f".repeat(16),
      });
    };
    for (let i = 0; i < 10; i++) {
      const made = create(`t${i}`, 3);
      if (!made.ok) throw new Error(made.fault.message);
      grown = made.state;
    }
    expect(codeOf(create("small", 1))).toBe("ok");
    expect(codeOf(create("large", 3))).toBe("NotSupported spec.slots");
  });

  test("configEpoch and credentialsEpoch advance only when the node options or the admin passwords change", () => {
    const spec = { nodes: 2, adminPasswordHashes: [] };
    const requestFor = (change: object, generation = 1) => ({ owner: "o", generation, spec: { ...spec, ...change } });
    const reported = (from: typeof state, request: ReturnType<typeof requestFor>) => {
      const result = putCluster(from, request);
      if (!result.ok) throw new Error(result.fault.message);
      return result.state;
    };
    const first = reported({ ...state, epoch: 6 }, requestFor({}));
    expect(first.settings).toMatchObject({ configEpoch: undefined, credentialsEpoch: undefined });
    const limited = reported({ ...first, epoch: 7 }, requestFor({ nodeConfig: { maxClients: "5" } }, 2));
    expect(limited.settings).toMatchObject({ configEpoch: 8, credentialsEpoch: undefined });
    expect(reported(limited, requestFor({ nodeConfig: { maxClients: "5" } }, 2))).toBe(limited);
    const guarded = reported({ ...limited, epoch: 9 }, requestFor({ adminPasswordHashes: ["a".repeat(64)] }, 3));
    expect(guarded.settings).toMatchObject({ configEpoch: 10, credentialsEpoch: 10 });
    const larger = reported(
      { ...guarded, epoch: 20 },
      requestFor({ nodes: 3, adminPasswordHashes: ["a".repeat(64)] }, 4),
    );
    expect(larger.settings).toMatchObject({ configEpoch: 10, credentialsEpoch: 10, desired: { generation: 4 } });
  });

  test("a table records the epoch of its last password change, which other edits leave unchanged", () => {
    const made = findTable(state, "t");
    expect(made?.credentialsEpoch).toBe(state.epoch + 1);
    const at = { ...state, epoch: 30 };
    const next = (spec: ReturnType<typeof tableSpec>, generation: number) => {
      const request = { owner: "o", generation, spec };
      const result = putTable(at, { name: "t", request, nowMs: 0, hashSeed: "f".repeat(16) });
      return result.ok ? findTable(result.state, "t") : undefined;
    };
    const kept = next(tableSpec({ replicas: 1 }), 2);
    expect(kept?.table).toBe(made?.table);
    expect(kept?.credentialsEpoch).toBe(made?.credentialsEpoch);
    expect(next(tableSpec({ passwordHashes: ["a".repeat(64)] }), 3)?.credentialsEpoch).toBe(31);
  });

  test("a table update is refused if it changes the slot count, or asks for a consistent table with two replicas", () => {
    expect(codeOf(put({ spec: tableSpec({ slots: 128 }) }))).toBe("Immutable spec.slots");
    expect(codeOf(put({ spec: tableSpec({ consistency: "Consistent", replicas: 2 }) }))).toBe(
      "NotSupported spec.replicas",
    );
  });

  test("a table is refused if `minInSyncReplicas` exceeds its number of followers", () => {
    const code = (replicas: number) => codeOf(put({ spec: tableSpec({ replicas, minInSyncReplicas: 1 }) }));
    expect([code(1), code(2)]).toEqual(["NotSupported spec.minInSyncReplicas", "ok"]);
  });

  test("updating a table's passwords and clientRouting leaves its id, hash seed and other fields unchanged", () => {
    const before = findTable(state, "t");
    const passwordHashes = ["a".repeat(64), "b".repeat(64)];
    const result = put({ spec: tableSpec({ passwordHashes, clientRouting: "Redirect" }) });
    if (!result.ok || !before) throw new Error("must be accepted");
    const after = findTable(result.state, "t");
    expect(after?.table).toEqual({
      ...before.table,
      passwordHashes,
      clientRouting: "Redirect",
      isProtected: undefined,
    });
  });

  test("a table keeps its password until a spec says `access: Open`, also under another owner", () => {
    const passwordHashes = ["a".repeat(64)];
    const locked = withTable(state, "t", { passwordHashes });
    expect(withTable(locked, "t")).toBe(locked);
    const request = { owner: "x", generation: 1, adopt: CLUSTER, spec: tableSpec({ readOnly: true }) };
    const adopted = putTable(locked, { name: "t", request, nowMs: 0, hashSeed: "f".repeat(16) });
    expect(adopted.ok && findTable(adopted.state, "t")).toMatchObject({
      owner: "x",
      spec: { passwordHashes },
      table: { passwordHashes, readOnly: true, isProtected: undefined },
    });
    const opened = withTable(locked, "t", { access: "Open" });
    expect(findTable(opened, "t")).toMatchObject({
      spec: { passwordHashes: [], access: "Open" },
      table: { passwordHashes: [], isProtected: undefined },
    });
    expect(findTable(withTable(opened, "t"), "t")?.table).toMatchObject({ passwordHashes: [], isProtected: true });
    expect(codeOf(put({ spec: tableSpec({ access: "Open", passwordHashes }) }))).toBe("BadRequest spec.access");
  });

  test("a cluster accepts at most MAX_TABLES tables", () => {
    // Each `putTable` copies all tables, which is slow. So use it only for the first and the last table.
    const first = withTable(emptyState(CLUSTER), "t1", { slots: 1 });
    const record = present(findTable(first, "t1"), "the first table");
    const ids = Array.from({ length: MAX_TABLES - 1 }, (_, index) => tableId(index + 1));
    const tables = new Map(ids.map((id) => [id, { ...record, table: { ...record.table, id, name: `t${id}` } }]));
    const counters = { ...first.counters, nextTableId: MAX_TABLES };
    const full = withTable({ ...first, tables, counters }, "last", { slots: 1 });
    const request = { owner: "o", generation: 1, spec: tableSpec({ slots: 1 }) };
    const one = putTable(full, { name: "more", request, nowMs: 0, hashSeed: "f".repeat(16) });
    expect(codeOf(one)).toBe("NotSupported undefined");
    const known = putTable(full, { name: "t5", request, nowMs: 0, hashSeed: "f".repeat(16) });
    expect(codeOf(known)).toBe("ok");
  });

  test("a deleted table's id is not reused", () => {
    const gone = deleteTable(state, "t", { owner: "o", generation: 1 });
    if (!gone.ok) throw new Error("must be accepted");
    expect(findTable(gone.state, "t")).toBeUndefined();
    expect(findTable(withTable(gone.state, "t"), "t")?.table.id).toBe(2);
  });
});
