import { describe, expect, test } from "vitest";
import type { NodeReply } from "../../../../../node/meta/api/manager-api.ts";
import type { ClusterObservation } from "../../../../../operator/controllers/core/cluster-observation.ts";
import { currentSpread, planSpread } from "../../../../../operator/controllers/pods/core/plan-spread.ts";
import { nodeSetName } from "../../../../../operator/resources/child-names.ts";
import {
  CLUSTER_ID,
  leads,
  memberReply,
  moveSummary,
  observe,
  readyPods,
} from "../../../../support/operator/cluster-observations.ts";

const set = (members: number, zone = "") => ({
  metadata: {
    name: nodeSetName("demo", zone),
    labels: { "app.kubernetes.io/component": "node", ...(zone === "" ? {} : { "pika.io/zone": zone }) },
    annotations: { "pika.io/members": String(members) },
  },
  spec: { replicas: members },
});
const claim = (name: string, mark?: string) => ({
  metadata: {
    name,
    labels: {},
    annotations: { "pika.io/cluster-id": CLUSTER_ID, ...(mark === undefined ? {} : { "pika.io/retiring-node": mark }) },
  },
});
const member = (ordinal: number, over: Partial<NodeReply> = {}) => memberReply(`demo-nodes-${ordinal}`, over);
const DRAINING = { state: "draining", drainedBy: "operator" } as const;

interface Scene {
  readonly replicas: number;
  readonly members: readonly NodeReply[];
  /** The StatefulSet's size. Defaults to the number of members. */
  readonly size?: number;
  readonly spec?: { readonly suspend?: boolean; readonly storage?: object; readonly update?: object };
  readonly over?: object;
}

function scene({ replicas, members, size, spec = {}, over = {} }: Scene): ClusterObservation {
  const { storage, ...rest } = spec;
  return observe({ nodes: { replicas, ...(storage ? { storage } : {}) }, ...rest }, {
    manager: leads(replicas, { members }),
    sets: [set(size ?? members.length)],
    pods: readyPods("node", size ?? members.length),
    ...over,
  } as unknown as Partial<ClusterObservation>);
}

/** Summarizes the plan: the number of nodes, the steps, the blocker and the progress message. */
function planOf(observation: ClusterObservation) {
  const { spread, steps, blocked, progress, leaving } = planSpread(observation);
  return {
    nodes: [...spread.values()].reduce((sum, count) => sum + count, 0),
    steps: steps.map(({ kind, node }) => `${kind} ${node.name}`),
    ...(blocked ? { blocked: blocked.why } : {}),
    ...(progress === undefined ? {} : { progress }),
    ...(leaving.size > 0 ? { leaving: [...leaving] } : {}),
  };
}

const five = (over: Partial<NodeReply> = {}) =>
  [0, 1, 2].map((i) => member(i, { replicas: 4 })).concat(member(3, over), member(4, over));

const leaving = (ordinal: number) => `demo-nodes-${ordinal} holds nothing and leaves its StatefulSet`;

describe("scaling in", () => {
  test("sends the new node count to the manager before it drains any node", () => {
    const reported = scene({ replicas: 3, members: five(), over: { manager: { ...leads(5, { members: five() }) } } });
    expect(planOf(reported)).toEqual({ nodes: 5, steps: [], progress: "telling the managers to remove demo-nodes-4" });
  });

  test("drains all surplus nodes at once", () => {
    expect(planOf(scene({ replicas: 3, members: five() }))).toEqual({
      nodes: 5,
      steps: ["drain demo-nodes-4", "drain demo-nodes-3"],
      progress: "demo-nodes-4 is being drained",
    });
  });

  test("shrinks the StatefulSet once the draining nodes are empty", () => {
    // The plan reports progress until the StatefulSet has really shrunk, so that the cluster does not appear ready too early.
    const members = [0, 1, 2, 3].map((ordinal) => member(ordinal));
    expect(planOf(scene({ replicas: 4, members: [...members, member(4, DRAINING)] }))).toEqual({
      nodes: 4,
      steps: [],
      progress: leaving(4),
    });
  });

  test("retires a node once its pod is gone and the manager sees it as down", () => {
    const out = (over: Partial<NodeReply>, pods: number) =>
      planOf(
        scene({
          replicas: 3,
          size: 3,
          members: five({ ...DRAINING, ...over }),
          over: { pods: readyPods("node", pods) },
        }),
      );
    const waiting = { nodes: 3, steps: [], progress: "demo-nodes-3 is being removed" };
    expect(out({}, 3)).toEqual(waiting);
    expect(out({ isAlive: false }, 5)).toEqual(waiting);
    expect(out({ isAlive: false }, 4)).toEqual({ ...waiting, steps: ["retire demo-nodes-4"] });
    expect(out({ isAlive: false }, 3)).toEqual({ ...waiting, steps: ["retire demo-nodes-3", "retire demo-nodes-4"] });
    const retired = five({ state: "retired" });
    expect(planOf(scene({ replicas: 3, size: 3, members: retired }))).toEqual({ nodes: 3, steps: [] });
  });

  test("is reported as blocked only if a move blocker names one of the leaving nodes", () => {
    const members = five({ ...DRAINING, replicas: 2 });
    const keeping = (name: string) => {
      const moves = moveSummary({
        obstacles: [
          { reason: "NoRoom", text: "add nodes", nodes: [name] },
          { reason: "MoveFailed", text: "bad block", nodes: [] },
        ],
      });
      return planOf(scene({ replicas: 3, members, over: { manager: leads(3, { members, moves }) } }));
    };
    const moving = { nodes: 5, steps: [], progress: expect.stringMatching(/demo-nodes-4 are moving/) };
    expect(keeping("demo-nodes-0")).toEqual(moving);
    expect(keeping("demo-nodes-3")).toEqual({ ...moving, blocked: "add nodes; bad block" });
  });

  test.each([
    // Columns: the number of members, how many of them have left the StatefulSet, and the StatefulSet's next size.
    [5, 0, 4],
    [5, 1, 4],
    [3, 0, 2],
    [9, 0, 6],
    [9, 2, 6],
  ])(
    "stops only as many nodes at once as the lease votes allow: %i members, %i already stopped, next size %i",
    (count, out, nodes) => {
      const members = Array.from({ length: count }, (_, i) => member(i, i === 0 ? { replicas: 4 } : DRAINING));
      const over = { manager: leads(1, { members }) };
      const plan = planOf(scene({ replicas: 1, size: count - out, members, over }));
      expect(plan).toMatchObject({ nodes, progress: expect.any(String) });
    },
  );

  test.each([
    // Columns: `update.maxUnavailable`, the number of pods that are down, and the StatefulSet's next size.
    [3, 3, 9],
    [3, 2, 8],
    [3, 1, 6],
    [1, 2, 6],
  ])(
    "removes fewer nodes at once while others are restarting: maxUnavailable %i, %i of nine down, next size %i",
    (maxUnavailable, down, nodes) => {
      const members = Array.from({ length: 9 }, (_, i) => member(i, i < 6 ? { replicas: 4 } : DRAINING));
      const over = { manager: leads(6, { members }), pods: readyPods("node", 9).slice(down) };
      expect(planOf(scene({ replicas: 6, members, spec: { update: { maxUnavailable } }, over })).nodes).toBe(nodes);
    },
  );

  test("removes several empty, dead nodes from the StatefulSet in one step", () => {
    const members = five({ ...DRAINING, isAlive: false });
    const over = { manager: leads(3, { members }) };
    expect(planOf(scene({ replicas: 3, members, over })).nodes).toBe(3);
  });

  test("removes a pod at once if its node never joined the cluster, and drains that node if it joins later", () => {
    const progress = leaving(4);
    expect(planOf(scene({ replicas: 3, size: 5, members: five().slice(0, 3) }))).toEqual({
      nodes: 3,
      steps: [],
      progress,
    });
    const late = [...five().slice(0, 3), member(4, { isAlive: false })];
    expect(planOf(scene({ replicas: 3, size: 3, members: late }))).toMatchObject({
      nodes: 3,
      steps: ["drain demo-nodes-4"],
    });
  });

  test("with onScaleIn Delete, marks the leaving node's volume for deletion before it shrinks the StatefulSet", () => {
    const storage = { onScaleIn: "Delete" };
    const claims = (mark?: string) => ({ claims: [claim("data-demo-nodes-4", mark)] });
    const members = [...five(DRAINING).slice(0, 3), member(3, { replicas: 4 }), member(4, DRAINING)];
    const id = "id of demo-nodes-4";
    const going = (over: object, onScaleIn = storage) =>
      planOf(scene({ replicas: 4, members, spec: { storage: onScaleIn }, over }));
    const pod = "demo-nodes-4";
    const leaving = [[`data-${pod}`, id]];
    expect(going(claims())).toEqual({
      nodes: 5,
      steps: [],
      leaving,
      progress: "the volume of demo-nodes-4 is being marked for deletion",
    });
    expect(going(claims("another"))).toMatchObject({ nodes: 5, leaving });
    const progress = `${pod} holds nothing and leaves its StatefulSet`;
    expect(going(claims(id))).toEqual({ nodes: 4, steps: [], leaving, progress });
    expect(going({})).toEqual({ nodes: 4, steps: [], progress });
    // A volume that a person has restored lacks the cluster's labels. The operator does not mark it, so it is kept.
    const restored = { metadata: { name: `data-${pod}`, labels: {}, annotations: {} } };
    expect(going({ claims: [restored] })).toEqual({ nodes: 4, steps: [], progress });
    expect(going(claims(), { onScaleIn: "Retain" })).toEqual({ nodes: 4, steps: [], progress });
  });
});

describe("raising the node count during a scale-in", () => {
  test("cancels the operator's drains, but not those that others started", () => {
    const members = [...five(DRAINING).slice(0, 4), member(4, { state: "draining", drainedBy: "cli" })];
    expect(planOf(scene({ replicas: 5, members }))).toEqual({ nodes: 5, steps: ["undrain demo-nodes-3"] });
  });

  test("brings back a stopped node that is not retired yet", () => {
    const members = five({ ...DRAINING, isAlive: false });
    const back = scene({ replicas: 5, size: 3, members });
    expect(planOf(back)).toEqual({ nodes: 5, steps: ["undrain demo-nodes-3", "undrain demo-nodes-4"] });
  });
});

describe("nothing is drained or retired", () => {
  test("while the cluster is suspended", () => {
    const members = five({ ...DRAINING, isAlive: false });
    expect(planOf(scene({ replicas: 3, members, spec: { suspend: true } }))).toEqual({ nodes: 5, steps: [] });
    expect(planOf(scene({ replicas: 5, members, spec: { suspend: true } }))).toEqual({ nodes: 5, steps: [] });
  });

  test("while no manager leads", () => {
    const over = { manager: { kind: "Unavailable", message: "" } };
    const blocked = "no manager can report its replicas";
    expect(planOf(scene({ replicas: 3, size: 5, members: [], over }))).toEqual({ nodes: 5, steps: [], blocked });
    expect(planOf(scene({ replicas: 5, size: 5, members: [], over }))).toEqual({ nodes: 5, steps: [] });
  });

  test("if a StatefulSet was manually scaled in or deleted", () => {
    const smaller = { ...set(5), spec: { replicas: 1 } };
    const members = five({ isAlive: false });
    expect(planOf(scene({ replicas: 5, members, over: { sets: [smaller], pods: [] } }))).toEqual({
      nodes: 5,
      steps: [],
    });
    expect(planOf(scene({ replicas: 5, members, over: { sets: [], pods: [] } }))).toEqual({ nodes: 5, steps: [] });
    // During a scale-in, the recreated StatefulSet gets its size from the manager's list of members, and not from the spec.
    const holding = five({ ...DRAINING, replicas: 4 });
    expect(planOf(scene({ replicas: 3, members: holding, over: { sets: [] } }))).toMatchObject({ nodes: 5, steps: [] });
  });

  test("if the StatefulSet was scaled in past a node that holds replicas; the operator scales it out again instead", () => {
    const members = five({ ...DRAINING, isAlive: false, replicas: 2 });
    expect(planOf(scene({ replicas: 3, size: 3, members }))).toMatchObject({
      nodes: 5,
      steps: [],
      progress: expect.stringContaining("are moving to the nodes that stay"),
    });
  });
});

describe("zones", () => {
  const zoned = (replicas: number, sizes: Record<string, number>, members: readonly NodeReply[]) =>
    observe({ nodes: { replicas, zones: Object.keys(sizes).map((name) => ({ name })) } }, {
      manager: leads(replicas, { members }),
      sets: Object.entries(sizes).map(([zone, size]) => set(size, zone)),
    } as unknown as Partial<ClusterObservation>);
  const inZone = (zone: string, ordinal: number, over: Partial<NodeReply> = {}) =>
    memberReply(`${nodeSetName("demo", zone)}-${ordinal}`, { zone, replicas: 1, ...over });

  test("a scale-in removes the highest ordinal of the largest zone", () => {
    const all = (over: Partial<NodeReply> = {}) => [inZone("a", 0), inZone("a", 1, over), inZone("b", 0)];
    const going = zoned(2, { a: 2, b: 1 }, all());
    expect(planSpread(going).steps.map(({ node }) => node.name)).toEqual([`${nodeSetName("demo", "a")}-1`]);
    const empty = zoned(2, { a: 2, b: 1 }, all({ ...DRAINING, replicas: 0 }));
    expect([...planSpread(empty).spread]).toEqual([
      ["a", 1],
      ["b", 1],
    ]);
  });

  test("a removed zone's nodes are drained only after their replacements have joined", () => {
    const withoutB = (a: number, members: readonly NodeReply[]) => {
      const rest = zoned(2, { a, b: 1 }, members);
      return planOf({ ...rest, spec: zoned(2, { a }, []).spec });
    };
    const [a0, a1, b0] = [inZone("a", 0), inZone("a", 1), inZone("b", 0)];
    expect(withoutB(1, [a0, b0])).toEqual({ nodes: 3, steps: [], progress: expect.stringMatching(/have joined/) });
    expect(withoutB(2, [a0, a1, b0])).toMatchObject({ nodes: 3, steps: [`drain ${b0.name}`] });
    expect(withoutB(2, [a0, a1, { ...b0, ...DRAINING, replicas: 0 }])).toMatchObject({ nodes: 2, steps: [] });
    const putBack = zoned(2, { a: 2, b: 1 }, [a0, a1, { ...b0, ...DRAINING }]);
    expect(planOf(putBack).steps).toEqual([`undrain ${b0.name}`, `drain ${a1.name}`]);
  });

  test("the size of a zone's deleted StatefulSet is recovered from the manager's list of nodes in that zone", () => {
    const observation = zoned(2, { a: 2, b: 2 }, [inZone("a", 0), inZone("a", 1), inZone("b", 0), inZone("b", 1)]);
    const [first] = observation.sets;
    expect([...currentSpread({ ...observation, sets: first ? [first] : [] })]).toEqual([
      ["a", 2],
      ["b", 2],
    ]);
  });
});

test("until a manager leads, a recreated cluster derives its node count from its volumes", () => {
  const old = { creationTimestamp: "2025-01-01T00:00:00Z", labels: { "app.kubernetes.io/component": "node" } };
  const claims = [0, 3].map((i) => ({ metadata: { ...old, name: `data-demo-nodes-${i}` } }));
  const observation = observe({}, { claims: claims as never });
  expect([...currentSpread(observation)]).toEqual([["", 4]]);
  const known = { ...observation, manager: leads(2) };
  expect([...currentSpread(known)]).toEqual([["", 2]]);
});
