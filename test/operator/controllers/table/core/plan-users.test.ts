/** Users, quota and password rotation in the plan, the status and the connection Secrets of a PikaTable. */

import { expect, test } from "vitest";
import type { TableReply } from "../../../../../node/meta/api/manager-api.ts";
import { decodeValues } from "../../../../../operator/api/v1alpha1/passwords.ts";
import { retry } from "../../../../../operator/controllers/core/task.ts";
import { eventsOfSpec, eventsOfTable } from "../../../../../operator/controllers/status/core/status-events.ts";
import { listBindings, planBinding } from "../../../../../operator/controllers/table/core/plan-binding.ts";
import { planTable } from "../../../../../operator/controllers/table/core/plan-table.ts";
import type { TableObservation } from "../../../../../operator/controllers/table/core/table-observation.ts";
import { reportTable } from "../../../../../operator/controllers/table/core/table-status.ts";
import {
  base64,
  CLUSTER_ID,
  hashPassword,
  leads,
  NOW_MS,
  observe,
  withFindings,
} from "../../../../support/operator/cluster-observations.ts";
import { tableStatusOf } from "../../../../support/operator/reconciles.ts";
import { seeTable } from "../../../../support/operator/table-observations.ts";

type Secrets = Readonly<Record<string, Readonly<Record<string, string>> | undefined>>;

const SECRETS: Secrets = { table: { k: "t" }, ann: { k: "a" }, bob: { k: "b" } };
const user = (name: string, over: object = {}) => ({
  name,
  rules: "+get ~*",
  passwordSecretRef: { name, key: "k" },
  ...over,
});
const SPEC = { passwordSecretRef: { name: "table", key: "k" }, users: [user("ann"), user("bob")] };

interface Scene {
  readonly secrets?: Secrets;
  readonly version?: string;
  readonly known?: TableReply;
  readonly cluster?: object;
}

function see(spec: object, { secrets, known, cluster, version = "0.9.0" }: Scene = {}): TableObservation {
  const encode = (values: Secrets[string]) =>
    values && Object.fromEntries(Object.entries(values).map(([key, text]) => [key, base64(text)]));
  const userSecrets = new Map(
    Object.entries({ ...SECRETS, ...secrets }).map(([name, values]) => [name, encode(values)]),
  );
  return {
    ...seeTable(spec),
    cluster: { ...observe({ nodes: {}, ...cluster }).live, status: { clusterID: CLUSTER_ID, version, epoch: 7 } },
    password: userSecrets.get("table"),
    userSecrets,
    manager: withFindings({
      kind: "Leads",
      status: leads(3).status,
      clusterId: CLUSTER_ID,
      tables: known ? [known] : [],
      nodes: [],
    }),
  };
}

const plan = (observation: TableObservation) => planTable(observation, hashPassword);
const statusOf = (observation: TableObservation) => tableStatusOf(observation, plan(observation));
const conditionOf = (observation: TableObservation, type: string) =>
  statusOf(observation).conditions?.find((condition) => condition.type === type);

/** Returns the managers' reply for the table once they have stored the spec that the operator sends. */
function store(observation: TableObservation, over: Partial<TableReply> = {}): TableReply {
  const slots = { total: 64, withLeader: 64, underReplicated: 0, lost: 0 };
  const rest = { name: "orders", replicas: 2, slots, keys: 0, bytes: 0, isReady: true, findings: [] };
  return { ...rest, ...plan(observation).desired, ...over } as TableReply;
}

const usersOf = (request: { readonly spec: TableReply["spec"] } | undefined) =>
  request?.spec.users?.map(({ name, rules, passwordHashes }) => `${name} ${rules} ${passwordHashes}`);

function eventsBetween(before: TableObservation, now: TableObservation) {
  const { status, notices } = reportTable(now, planTable(now, hashPassword));
  return eventsOfTable(statusOf(before), status, notices);
}

test("a table with users is Ready, and is not sent again once the managers have it", () => {
  const settled = see(SPEC, { known: store(see(SPEC)) });
  expect(plan(settled)).toMatchObject({ desired: undefined, blocker: undefined, isApplied: true });
  expect(statusOf(settled).conditions?.map(({ type }) => type)).toEqual(["Ready", "Available", "ReplicationHealthy"]);
});

test.each([
  ["users", { users: [user("ann")] }],
  ["quota", { quota: { maxOpsPerSecond: 1 } }],
  ["redisVersion", { redisVersion: "7.4" }],
  ["clientRouting", { clientRouting: "Standalone" }],
  ["priority", { priority: "High" }],
  ["modules", { modules: ["json", "bloom"] }],
  ["quota.maxConnections", { quota: { maxConnections: 5 } }],
])("a table field is sent to the managers: %s", (field, spec) => {
  expect(plan(see(spec)).desired?.spec).toHaveProperty(field);
});

test("changing a table's priority emits a PriorityChanged event", () => {
  const { spec } = store(see({}));
  expect(eventsOfSpec({ ...spec, priority: "Low" }, spec)).toMatchObject([
    { reason: "PriorityChanged", message: "priority changed from Low to Normal" },
  ]);
});

test.each<[string, object, Secrets]>([
  ["another user's Secret is missing", {}, { ann: undefined }],
  ["another user has a bad rule", { users: [user("ann", { rules: "+nosuch" })] }, {}],
  ["the table's Secret is missing", {}, { table: undefined }],
  ["the quota is invalid", { quota: { maxBytes: "0" } }, {}],
  ["the table wants more replicas than there are nodes", { replicas: 7 }, {}],
  ["the slot count differs", { slots: 1 }, {}],
])("a user is removed even if the rest of the table's spec cannot be applied: %s", (_, change, secrets) => {
  const known = store(see(SPEC));
  const spec = { ...SPEC, users: [user("ann")], ...change };
  const { desired } = plan(see(spec, { known, secrets }));
  expect(desired?.spec).toEqual({ ...known.spec, users: known.spec.users?.slice(0, 1) });
  const after = see(spec, { known: { ...known, ...desired }, secrets });
  expect(plan(after).desired).toBeUndefined();
  expect(conditionOf(after, "Ready")).toMatchObject({
    status: expect.not.stringMatching("True"),
    message: expect.stringMatching(/^spec\./),
  });
});

test.each<[string, object, Scene, string]>([
  [
    "the password is missing from the Secret",
    { passwordSecretRef: { name: "table", key: "typo" } },
    {},
    "SecretNotFound",
  ],
  ["more replicas than nodes", { replicas: 7 }, {}, "InsufficientCapacity"],
])("a table field that cannot be applied does not block the other fields: %s", (_, change, over, reason) => {
  const base = { passwordSecretRef: SPEC.passwordSecretRef, connectionSecret: "app" };
  const known = store(see(base));
  const scene = { ...over, secrets: { table: { k: "t2" } } };
  const spec = { ...base, clientRouting: "Redirect", ...change };
  const { desired } = plan(see(spec, { ...scene, known }));
  const password = reason === "SecretNotFound" ? undefined : "t2";
  const passwordHashes = [`hash of ${password ?? "t"}`];
  expect(desired?.spec).toEqual({ ...known.spec, clientRouting: "Redirect", passwordHashes });
  const after = see(spec, { ...scene, known: { ...known, ...desired } });
  expect(plan(after)).toMatchObject({ desired: undefined, blocker: { reason } });
  expect(listBindings(after, plan(after))[0]?.passwords?.[0]).toBe(password);
});

test("if the managers refuse a table's spec, its password can still be changed but not removed", () => {
  const base = { passwordSecretRef: SPEC.passwordSecretRef };
  const known = store(see(base));
  const { fallbacks } = plan(see({ ...base, leaders: "Spread" }, { known, secrets: { table: { k: "t2" } } }));
  expect(fallbacks?.map(({ spec }) => spec)).toEqual([{ ...known.spec, passwordHashes: ["hash of t2"] }]);
  expect(plan(see({ leaders: "Spread" }, { known })).fallbacks).toEqual([]);
});

test("the plan has two fallbacks for a spec that the managers refuse: first only the user changes, then only the user removals", () => {
  const known = store(see(SPEC));
  const spec = { ...SPEC, users: [user("ann", { rules: "off" })], leaders: "Spread" };
  const { desired, fallbacks = [] } = plan(see(spec, { known }));
  expect([desired, ...fallbacks].map((request) => request?.spec.leaders)).toEqual([undefined, "Together", "Together"]);
  expect(fallbacks.map(usersOf)).toEqual([usersOf(desired), usersOf(known)?.slice(0, 1)]);
  expect(plan(see({ ...spec, users: [] }, { known })).fallbacks?.map(usersOf)).toEqual([undefined]);
});

test("a PikaTable whose Secret is missing does not remove users from a table that has another owner", () => {
  const known = store(see(SPEC), { owner: "earlier" });
  expect(plan(see({ ...SPEC, users: [] }, { known, secrets: { table: undefined } })).desired).toBeUndefined();
});

test("a user's new rules apply even if the password Secret is missing, and a new password applies even if the rules are invalid", () => {
  const known = store(see(SPEC));
  const users = [user("ann", { rules: "off" }), user("bob", { rules: "+nosuch" }), user("new")];
  const { desired } = plan(see({ ...SPEC, users }, { known, secrets: { ann: undefined, bob: { k: "b2" } } }));
  expect(usersOf(desired)).toEqual([
    expect.stringMatching(/^ann off .* hash of a$/),
    expect.stringMatching(/^bob on .*\+get hash of b2$/),
  ]);
});

test("the FieldsRefused condition lists all refused fields, and they cause a single Warning event", () => {
  const spec = { ...SPEC, users: [user("ann", { rules: "+nosuch" }), user("bob")], quota: { maxBytes: "0" } };
  const secrets = { bob: undefined };
  const unreadable = new Map([["bob", retry("Forbidden", "cannot get bob")]]);
  const before = see(SPEC, { known: store(see(SPEC)) });
  const now = { ...see(spec, { known: store(see(SPEC)), secrets }), unreadable };
  expect(conditionOf(now, "FieldsRefused")?.message.split("\n")).toEqual([
    expect.stringMatching(/^spec\.users\[0\]\.rules: user ann: .*nosuch/),
    "spec.users[1].passwordSecretRef: cannot get bob",
    expect.stringMatching(/^spec\.quota\.maxBytes: is 0/),
  ]);
  expect([conditionOf(now, "Stalled")?.reason, conditionOf(now, "Available")?.status]).toEqual(["InvalidSpec", "True"]);
  expect(eventsBetween(before, now)).toMatchObject([{ type: "Warning", reason: "InvalidSpec" }]);
});

test("a table with users but no password of its own reports AccessAtRisk", () => {
  expect(conditionOf(see({ users: SPEC.users, access: "Open" }), "AccessAtRisk")?.reason).toBe("NoTablePassword");
  const riskOf = (known: TableReply) => conditionOf(see({ users: SPEC.users }, { known }), "AccessAtRisk")?.reason;
  expect([riskOf(store(see({}))), riskOf(store(see(SPEC)))]).toEqual(["NoTablePassword", undefined]);
});

test.each([
  ["table", "orders", { ...SPEC, connectionSecret: "app" }],
  ["ann", "orders_ann", { ...SPEC, users: [user("ann", { connectionSecret: "app" })] }],
])(
  "during a password rotation, a connection Secret keeps the old password until all nodes accept the new one: %s",
  (secret, username, spec) => {
    const written = (values: Record<string, string>, behind: string[] | "unsent") => {
      const secrets = { [secret]: values };
      const known = behind === "unsent" ? store(see(spec)) : store(see(spec, { secrets }), { behind });
      const observation = see(spec, { secrets, known });
      const [binding] = listBindings(observation, plan(observation));
      if (!binding?.passwords) return undefined;
      const { object } = planBinding(observation, binding, { ca: undefined, before: { username, password: "old" } });
      return decodeValues(object.data as Record<string, string>)?.uri?.replace(/@.*/, "");
    };
    const both = { k: "new", "k-previous": "old" };
    expect(written(both, "unsent")).toBeUndefined();
    expect(written(both, ["demo-nodes-1"])).toBe(`redis://${username}:old`);
    expect(written(both, [])).toBe(`redis://${username}:new`);
    // The Secret gets the new password although one node is behind, because the up-to-date nodes already refuse the old one.
    expect(written({ k: "new" }, ["demo-nodes-1"])).toBe(`redis://${username}:new`);
  },
);

test.each([
  ["demo-admin", "ann", "k", /is a Secret of the cluster/],
  ["demo-tls-issued", "ann", "k", /is a Secret of the cluster/],
  ["own", "ann", "k", /spec.connectionSecret has the name own, too/],
  ["app", "demo-secret", "secret", /would give away/],
  ["app", "root", "k", /would give away/],
  ["app", "root", "k-previous", /would give away/],
  ["app", "clients-ca", "ca.key", /would give away/],
])(
  "a user's connection Secret is refused if its name is taken or it would leak a cluster credential: %s from %s/%s",
  (connectionSecret, name, key, why) => {
    const tls = { mode: "Required", clientCertificates: { caSecretRef: { name: "clients-ca", key: "ca.crt" } } };
    const cluster = { auth: { adminSecretRef: { name: "root", key: "k" } }, tls };
    const users = [
      user("ann", { connectionSecret, passwordSecretRef: { name, key } }),
      user("bob", { connectionSecret: "b" }),
    ];
    const observation = see({ ...SPEC, connectionSecret: "own", users }, { cluster });
    const faults = listBindings(observation, plan(observation)).map(({ fault }) => fault?.message);
    expect(faults).toEqual([undefined, expect.stringMatching(why), undefined]);
    expect(faults[1]).toMatch(/^spec\.users\[0\]\.connectionSecret: /);
  },
);

test("a table that is throttled or full gets the QuotaReached condition, but stays Ready", () => {
  const spec = { quota: { maxBytes: "2G", maxOpsPerSecond: 10 } };
  const seen = (over: object) => {
    const quota = { isFull: false, isThrottled: false, opsPerSecond: 0, evictedKeys: 0, ...over };
    return see(spec, { known: store(see(spec), { bytes: 1_512_345_678, quota }) });
  };
  expect(statusOf(seen({})).quota).toEqual({ usedPercent: 75, summary: "1.4GiB/1.9GiB" });
  expect(statusOf(seen({ unverifiedBytes: 1e9 })).quota?.verifiedPercent).toBe(30);
  const states = [{}, { isThrottled: true }, { isThrottled: true, isFull: true }].map(seen);
  expect(states.map((each) => conditionOf(each, "QuotaReached")?.reason)).toEqual([
    undefined,
    "Throttled",
    "TableFull",
  ]);
  const full = seen({ isFull: true });
  expect(conditionOf(full, "Ready")?.status).toBe("True");
  expect(eventsBetween(seen({}), full)).toMatchObject([{ type: "Warning", reason: "TableFull" }]);
  const down: TableObservation = {
    ...full,
    live: { ...full.live, status: statusOf(full) },
    manager: { kind: "Unavailable", message: "" },
  };
  expect([statusOf(down).quota?.usedPercent, conditionOf(down, "QuotaReached")?.reason]).toEqual([75, "TableFull"]);
});

test("`connectionSecretOmitsSsl` removes the key `ssl` from the connection Secrets of a table and its users", () => {
  const hasSsl = (over: object) => {
    const spec = { ...SPEC, connectionSecret: "app", users: [user("ann", { connectionSecret: "ann-app" })], ...over };
    const now = see(spec, { known: store(see(spec)) });
    const secrets = listBindings(now, plan(now)).map((binding) => planBinding(now, binding, { ca: undefined }));
    return secrets.map(({ object }) => Object.hasOwn(object.data as object, "ssl"));
  };
  expect([hasSsl({}), hasSsl({ connectionSecretOmitsSsl: true })]).toEqual([
    [true, true],
    [false, false],
  ]);
});

const CACHE = { maxBytes: "1Gi", evictionPolicy: "allkeys-lru" };
const SLIP = { ...SPEC, users: [user("ann")], quota: { ...CACHE, maxBytes: "20", maxOpsPerSecond: 9 } };

test.each(["uid", "a former owner"])(
  "a quota that would evict nearly all keys waits for the confirm-eviction annotation (owner: %s)",
  (owner) => {
    const before = store(see({ ...SPEC, quota: CACHE }), { bytes: 2 ** 29, owner });
    const { desired } = plan(see(SLIP, { known: before }));
    expect(desired?.spec.quota).toEqual({ maxBytes: 2 ** 30, evictionPolicy: "allkeys-lru", maxOpsPerSecond: 9 });
    expect(usersOf(desired)).toHaveLength(1);

    const waiting = see(SLIP, { known: { ...before, ...desired } });
    const message =
      "spec.quota: maxBytes 20 (bytes) with allkeys-lru is not applied, because it would evict about 99 % of the table's 512 MiB: " +
      'correct spec.quota, or set the annotation pika.io/confirm-eviction: "20" on the PikaTable to delete these keys';
    const why = { reason: "EvictionNotConfirmed", message };
    expect([conditionOf(waiting, "Ready"), conditionOf(waiting, "FieldsRefused")]).toMatchObject([why, why]);
    expect(eventsBetween(see({ ...SPEC, quota: CACHE }, { known: before }), waiting)).toMatchObject([
      { type: "Warning", ...why },
    ]);
    expect(plan(waiting)).toMatchObject({
      desired: undefined,
      users: { heldQuota: { report: { spec: desired?.spec, heldQuota: { maxBytes: 20 } } } },
    });

    const annotate = (size: string) => {
      const metadata = { ...waiting.live.metadata, annotations: { "pika.io/confirm-eviction": size } };
      return plan({ ...waiting, live: { ...waiting.live, metadata } }).desired?.spec.quota?.maxBytes;
    };
    expect([annotate("1Gi"), annotate("20")]).toEqual([undefined, 20]);
  },
);

test("EvictionStarted is emitted once when evictions begin", () => {
  const seen = (over: object) => {
    const quota = { isFull: false, isThrottled: false, opsPerSecond: 0, evictedKeys: 0, ...over };
    return see({ quota: CACHE }, { known: store(see({ quota: CACHE }), { bytes: 2 ** 30, quota }) });
  };
  const countEvents = (steps: readonly TableObservation[]) => {
    let status = statusOf(seen({}));
    return steps.map((step, index) => {
      const before = status;
      status = statusOf({ ...step, live: { ...step.live, status }, nowMs: NOW_MS + 60_000 * index });
      return eventsOfTable(before, status).filter(({ reason }) => reason === "EvictionStarted").length;
    });
  };
  const starts = [undefined, 1000, 1000, undefined, 9000];
  expect(countEvents(starts.map((evictionStartMs) => seen({ evictedKeys: 5, evictionStartMs })))).toEqual([
    0, 1, 0, 0, 1,
  ]);
});

test("a quota with an eviction policy is not sent to the managers until at least one node is alive", () => {
  const fresh = see(SLIP);
  const manager = fresh.manager as Extract<TableObservation["manager"], { kind: "Leads" }>;
  const status = { ...manager.status, nodes: { ...manager.status.nodes, alive: 0 } };
  expect(plan(fresh).desired).toBeDefined();
  expect(plan({ ...fresh, manager: { ...manager, status } })).toMatchObject({
    desired: undefined,
    blocker: { message: expect.stringContaining("waiting for a node") },
  });
  expect(plan({ ...see(SPEC), manager: { ...manager, status } }).desired).toBeDefined();
});

test("a user's `readFrom` is sent to the managers unless it is the default", () => {
  const spec = { ...SPEC, users: [user("ann", { readFrom: "Local" }), user("bob", { readFrom: "Leader" })] };
  const { desired } = plan(see(spec, { known: store(see(SPEC)) }));
  expect(desired?.spec.users?.map(({ readFrom }) => readFrom)).toEqual(["Local", undefined]);
});
