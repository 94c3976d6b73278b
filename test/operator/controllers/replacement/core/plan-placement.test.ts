import { expect, test } from "vitest";
import { REPLACEMENT_OWNER } from "../../../../../node/meta/api/replacement-api.ts";
import { type Placement, readPlacement } from "../../../../../operator/resources/pod-placement.ts";
import { VolumeWorld } from "../../../../support/operator/volume-world.ts";

/** Runs each role's three pods on the machines m0 to m2, and the spare node on m0. Collects the placements of later pods. */
function start() {
  const world = new VolumeWorld(3);
  const placed: Placement[] = [];
  world.schedule = ({ metadata: { name = "", annotations } }) => {
    const placement = readPlacement(annotations);
    if (placement) placed.push(placement);
    return `m${Number(name.at(-1)) % 3}`;
  };
  world.settle();
  return { world, placed };
}

function loseMachine(world: VolumeWorld): void {
  world.isMisplaced = (pod) => pod === "demo-nodes-1";
  world.pods.delete("demo-nodes-1");
  const lost = { isAlive: false, state: "draining", drainedBy: REPLACEMENT_OWNER, machine: "m1", machineZone: "b" };
  Object.assign(world.nodes.get("demo-nodes-1") ?? {}, lost);
}

const request = (size: string) => ({ storageClassName: "new", size, replaceWith: { storageClassName: "new", size } });

test("each pod with a new volume prefers its former machine despite the spare node and lost writes, and no placement stays", () => {
  const { world, placed } = start();
  const listTemplates = () =>
    new Map([...world.sets].map(([name, { spec }]) => [name, [spec?.template, spec?.updateStrategy]]));
  const before = listTemplates();
  world.nodeStorage = request("10Gi");
  world.etcdStorage = request("2Gi");
  let count = 0;
  world.happens = () => (count++) ** 2 % 11 !== 4;
  for (let step = 0; step < 120; step++) world.step();
  world.settle();
  const machines = ["m0", "m1", "m2"];
  const wanted = ["nodes", "etcd"].flatMap((role) =>
    machines.map((machine, index) => ({ pod: `demo-${role}-${index}`, machine, taken: machines.toSpliced(index, 1) })),
  );
  expect(placed).toMatchObject(wanted);
  expect(placed[0]?.spare).toBe("demo-nodes-3");
  expect(listTemplates()).toEqual(before);
});

test("the pod of a lost machine prefers its former zone, and its StatefulSet is open only until that pod exists", () => {
  const { world } = start();
  loseMachine(world);
  const placement = { pod: "demo-nodes-1", machine: "m1", zone: "b", taken: ["m0", "m2"] };
  expect(world.settle().replacement?.placements).toEqual([{ set: "demo-nodes", placement, stage: "open" }]);
  world.pods.delete("demo-nodes-1");
  expect(world.settle().replacement?.placements).toEqual([{ set: "demo-nodes", placement, stage: "placed" }]);
  expect(world.sets.get("demo-nodes")?.spec?.updateStrategy?.type).toBe("RollingUpdate");
});

test("a placement does not open a StatefulSet whose update is paused", () => {
  const { world } = start();
  world.spec = { image: "localhost/other", update: { paused: true } };
  loseMachine(world);
  expect(world.settle().replacement?.placements).toEqual([]);
  expect(world.sets.get("demo-nodes")?.spec?.updateStrategy?.type).toBe("RollingUpdate");
});
