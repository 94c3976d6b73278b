/**
 * Keeps the Secret with a cluster's read-only token. The cluster does not need that Secret, and an operator that may use
 * only named Secrets may lack its name. So a refusal is an event, and never makes the cluster unready.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { keyOf } from "../../kube/core/api-object.ts";
import { SECRETS } from "../../kube/secret-reader.ts";
import { secretNames } from "../../resources/child-names.ts";
import type { PlannedChild } from "../../resources/cluster-blueprint.ts";
import { readOnlyTokenSecret } from "../../resources/configuration.ts";
import { inheritedOf } from "../../resources/inherited-metadata.ts";
import { PIKA_CLUSTERS } from "../../resources/kinds.ts";
import type { OperatorRuntime } from "../../runtime/operator-runtime.ts";
import type { Caches } from "../caches.ts";
import { ownerOf, refusalOf } from "../child-applier.ts";
import type { ClusterObservation } from "../core/cluster-observation.ts";
import { readUncached } from "./presence.ts";

export interface ReadOnlyTokenDeps {
  readonly runtime: Pick<OperatorRuntime, "children" | "client" | "events">;
  readonly caches: Pick<Caches, "of">;
  readonly clock: Clock;
}

const REFUSED_RETRY_MS = 60_000;

export class ReadOnlyTokenReconciler {
  readonly #deps: ReadOnlyTokenDeps;
  /** The last fault, by the key of the PikaCluster. Each is reported once. */
  readonly #faults = new Map<string, { readonly message: string; readonly dueMs: number }>();

  constructor(deps: ReadOnlyTokenDeps) {
    this.#deps = deps;
  }

  /** A request that fails is repeated by a later reconcile. */
  async ensure(observation: ClusterObservation, signal: AbortSignal): Promise<void> {
    const { runtime, caches, clock } = this.#deps;
    const { live, spec } = observation;
    const secret = planSecret(observation);
    const store = caches.of(live.metadata.namespace ?? "").children.get(SECRETS.plural);
    const last = this.#faults.get(keyOf(live));
    if (!secret || !store || (last && clock.monotonicMs() < last.dueMs)) return;
    const report = (reason: "Forbidden" | "FieldConflict", why: string, retryMs: number): void => {
      const message = `the cluster has no current read-only token: ${why}`;
      this.#faults.set(keyOf(live), { message, dueMs: clock.monotonicMs() + retryMs });
      if (message === last?.message) return;
      const event = { type: "Warning", reason, action: "Reconcile", message } as const;
      runtime.events.record({ resource: PIKA_CLUSTERS, object: live, ...event });
    };
    try {
      // The cache may already know that a deleted cluster's Secret is gone, and not yet that the cluster is.
      if (!store.byKey(keyOf(secret.object)) && !(await readUncached(live, runtime, signal))) return;
      const call = { owner: ownerOf(live), resource: SECRETS, store, inherited: inheritedOf(spec), signal };
      const result = await runtime.children.apply(secret.object, call);
      if (result.kind === "FieldConflict") report("FieldConflict", result.message, 0);
      else this.#faults.delete(keyOf(live));
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error;
      const refusal = refusalOf(error);
      if (refusal) report("Forbidden", refusal.message, REFUSED_RETRY_MS);
    }
  }

  forget(key: string): void {
    this.#faults.delete(key);
  }
}

/** Undefined until the cluster secret and the operator's certificate are stored. */
function planSecret({
  live,
  clusterSecret,
  certificates,
  certificateSecrets,
}: ClusterObservation): PlannedChild | undefined {
  const { namespace = "", name = "" } = live.metadata;
  const isOurs = certificates.roles.some(({ role, kind }) => role === "operator" && kind === "Known");
  const ca = certificateSecrets.get(secretNames.certificate(name, "operator"))?.data?.["ca.crt"];
  return clusterSecret && isOurs && ca ? readOnlyTokenSecret({ namespace, name }, { clusterSecret, ca }) : undefined;
}
