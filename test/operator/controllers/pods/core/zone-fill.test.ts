import { expect, test } from "vitest";
import type { NodeReply } from "../../../../../node/meta/api/manager-api.ts";
import { planCluster } from "../../../../../operator/controllers/cluster/core/plan-cluster.ts";
import type { ClusterObservation } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { nodeSetName, UNFILLED, ZONE_LABEL } from "../../../../../operator/resources/child-names.ts";
import { STATEFUL_SETS } from "../../../../../operator/resources/kinds.ts";
import {
  hashPassword,
  leads,
  memberReply,
  observe,
  settings,
} from "../../../../support/operator/cluster-observations.ts";

const fresh = { clusterId: "f".repeat(32), clusterSecret: "", adminSecret: "" };

/** A model cluster whose StatefulSets follow the latest plan. Nodes are named by zone and ordinal, such as `a0`. */
class Zoned {
  hasManager = true;
  #sets: ClusterObservation["sets"] = [];
  readonly #members = new Map<string, NodeReply>();

  /** A new cluster in which all nodes have joined. */
  constructor(zones: string, replicas: number) {
    this.reconcile(zones, replicas);
    for (const { metadata, spec } of this.#sets)
      for (let i = 0; i < (spec?.replicas ?? 0); i++) this.set(`${metadata.labels?.[ZONE_LABEL]}${i}`);
  }

  set(node: string, over: Partial<NodeReply> = {}): void {
    const [zone = "", ordinal] = node;
    const name = `${nodeSetName("demo", zone)}-${ordinal}`;
    this.#members.set(node, { ...memberReply(name, { zone, replicas: 4, ...over }), id: node as NodeReply["id"] });
  }

  /** Removes the `pika.io/unfilled` annotations, as if an older operator had written the StatefulSets. */
  dropMarks(): void {
    for (const { metadata } of this.#sets) Reflect.deleteProperty(metadata.annotations ?? {}, UNFILLED);
  }

  /**
   * Reconciles once, and returns each zone's StatefulSet size followed by the planned steps.
   * A `*` marks a StatefulSet with the `pika.io/unfilled` annotation.
   * @param zones the zones of the spec, one letter for each.
   */
  reconcile(zones: string, replicas: number): string {
    const manager = leads(replicas, { members: [...this.#members.values()] });
    const observation = observe(
      { nodes: { replicas, zones: [...zones].map((name) => ({ name })) } },
      { sets: this.#sets, ...(this.hasManager && { manager }) },
    );
    const { children, spread } = planCluster({ observation, settings, fresh, hashPassword });
    this.#sets = children
      .filter(({ resource, object }) => resource === STATEFUL_SETS && object.metadata.labels?.[ZONE_LABEL])
      .map(({ object }) => object) as unknown as ClusterObservation["sets"];
    const sizes = this.#sets.map(
      ({ metadata, spec }) =>
        `${metadata.labels?.[ZONE_LABEL]}=${spec?.replicas}${metadata.annotations?.[UNFILLED] ? "*" : ""}`,
    );
    return [...sizes.sort(), ...(spread?.steps ?? []).map(({ kind, node }) => `${kind} ${node.id}`)].join(" ");
  }
}

const EMPTY = { state: "draining", drainedBy: "operator", replicas: 0 } as const;

test("when a zone is added, surplus nodes in the old zones are drained only after all of the new zone's nodes have joined", () => {
  const cluster = new Zoned("ab", 6);
  expect(cluster.reconcile("abc", 6)).toBe("a=3 b=3 c=2*");
  cluster.set("c0");
  expect(cluster.reconcile("abc", 6)).toBe("a=3 b=3 c=2*");
  cluster.set("c1");
  expect(cluster.reconcile("abc", 6)).toBe("a=3 b=3 c=2 drain b2 drain a2");
  for (const node of ["a2", "b2"]) cluster.set(node, EMPTY);
  expect(cluster.reconcile("abc", 6)).toBe("a=2 b=2 c=2");
});

test("a zone whose nodes never joined can be removed without a drain, and gets nodes when it is added again", () => {
  const cluster = new Zoned("a", 2);
  expect(cluster.reconcile("ab", 2)).toBe("a=2 b=1*");
  expect(cluster.reconcile("a", 2)).toBe("a=2 b=0*");
  expect(cluster.reconcile("ab", 2)).toBe("a=2 b=1*");
});

test("a change of `nodes.replicas` takes effect even while a newly added zone is still getting its nodes", () => {
  const cluster = new Zoned("a", 4);
  expect(cluster.reconcile("ab", 4)).toBe("a=4 b=2*");
  expect(cluster.reconcile("ab", 7)).toBe("a=4 b=3*");
  cluster.set("b0");
  expect(cluster.reconcile("ab", 2)).toBe("a=4 b=3 drain a3 drain a2 drain a1");
});

test.each([
  ["a scale-out in the same edit provides its nodes", "abc", 6, "a=2 b=2 c=2"],
  ["it replaces another zone", "ac", 4, "a=2 b=2* c=2"],
])("adding a zone does not temporarily raise the node count if %s", (_what, zones, replicas, sets) => {
  expect(new Zoned("ab", 4).reconcile(zones, replicas)).toBe(sets);
});

test("no node moves to a new zone if there are fewer nodes than zones", () => {
  expect(new Zoned("ab", 2).reconcile("abc", 2)).toBe("a=1 b=1 c=0");
});

test("a zone that is added gets its nodes only once a leading manager is available", () => {
  const cluster = new Zoned("a", 4);
  cluster.hasManager = false;
  expect(cluster.reconcile("ab", 4)).toBe("a=4");
  cluster.hasManager = true;
  expect(cluster.reconcile("ab", 4)).toBe("a=4 b=2*");
});

test("a zone that an older operator version left without nodes stays empty until it is removed and added again", () => {
  const cluster = new Zoned("a", 4);
  cluster.reconcile("ab", 4);
  cluster.reconcile("a", 4);
  cluster.dropMarks();
  expect(cluster.reconcile("ab", 4)).toBe("a=4 b=0");
  cluster.reconcile("a", 4);
  expect(cluster.reconcile("ab", 4)).toBe("a=4 b=2*");
});
