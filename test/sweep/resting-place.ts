/**
 * Sets up clusters and tables that are either ready or can never become ready, for tests that count an idle operator's writes.
 */

import type { Clock } from "../../node/base/clock.ts";
import { Deception } from "../kube/ground/deceived-operator.ts";
import { pikaCluster, pikaTable } from "../kube/ground/manifests.ts";
import type { Manifest, OperatorGround, OperatorPlace, RunningOperator } from "../kube/ground/operator-ground.ts";
import { untilRest } from "../kube/ground/rest.ts";
import { sumOf } from "../kube/runtime/operator-runtimes.ts";
import { waitFor } from "../support/wait-for.ts";

const WAIT_MS = 120_000;

function manifests(): Manifest[] {
  const table = (name: string, spec: object) => pikaTable(name, { slots: 4, ...spec });
  const nodes = { replicas: 2, zones: [{ name: "a" }, { name: "b" }] };
  return [
    pikaCluster("demo", { nodes, deletionPolicy: "Delete" }),
    table("default", { deletionPolicy: "Delete" }),
    table("locked", { passwordSecretRef: { name: "password", key: "k" } }),
    table("wide", { replicas: 5 }),
    table("lonely", { clusterRef: { name: "nobody" } }),
    pikaCluster("refused", { nodes: {}, featureLevel: "99" }),
  ];
}

export interface RestingPlace {
  readonly place: OperatorPlace;
  readonly operator: RunningOperator;
  readonly deception: Deception;
  /** The number of reconciles of each controller. */
  reconciles(): Promise<Readonly<Record<"pikacluster" | "pikatable", number>>>;
  /** Expires all watches, and waits until the operator has relisted every kind of object. */
  listAgain(): Promise<void>;
}

/** Starts an operator with the test's clusters and tables. Resolves once the operator has written nothing for three polls. */
export async function restingPlace(ground: OperatorGround, fastClock?: Clock): Promise<RestingPlace> {
  const place = await ground.place({ isPatient: true });
  const data = { k: Buffer.from("secret").toString("base64") };
  await place.api.apply(place.path("v1", "secrets", "password"), {
    apiVersion: "v1",
    kind: "Secret",
    metadata: { name: "password" },
    data,
  });
  const deception = new Deception();
  const wrapTransport = deception.wrap.bind(deception);
  const operator = await place.operator({ wrapTransport, ...(fastClock && { clock: fastClock }) });
  const count = (controller: string) => sumOf(operator.metrics, "controller_runtime_reconcile_total", { controller });
  const reconciles = async () => ({ pikacluster: await count("pikacluster"), pikatable: await count("pikatable") });
  const listAgain = async (): Promise<void> => {
    const before = deception.listCount;
    deception.expire();
    const isListed = () => deception.listCount >= before + deception.watchCount;
    await waitFor(isListed, { timeoutMs: WAIT_MS, what: "lists" });
  };
  await place.apply(manifests());
  await place.ready("pikaclusters", "demo");
  for (const table of ["default", "locked"]) await place.ready("pikatables", table);
  // On a fast clock, the tables `wide` and `lonely` may already be past their deadline, at which Ready
  // turns from Unknown to False.
  const status = fastClock ? "False" : "Unknown";
  await place.until("pikatables", "wide", { type: "Ready", status, reason: "InsufficientCapacity" });
  await place.until("pikatables", "lonely", { type: "Ready", status, reason: "ClusterNotFound" });
  await place.until("pikaclusters", "refused", { type: "Stalled", status: "True", reason: "NotSupported" });
  await untilRest(operator);
  return { place, operator, deception, reconciles, listAgain };
}
