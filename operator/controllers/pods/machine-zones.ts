/**
 * Reads the zone labels and external addresses of the Kubernetes Nodes that a cluster's pods run on.
 * The RBAC permission to get Nodes is optional. Without it, these zones and addresses stay unknown.
 * Nodes are read by name, so the operator does not have to cache all Nodes.
 */

import type { Clock } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import type { Logger } from "../../../node/base/log.ts";
import type { MachineZones } from "../../../node/meta/api/machines-api.ts";
import { statusOf } from "../../kube/api-error.ts";
import type { KubeObject } from "../../kube/core/api-object.ts";
import type { KubeClient } from "../../kube/kube-client.ts";
import { NODES } from "../../resources/kinds.ts";
import type { ClusterObservation } from "../core/cluster-observation.ts";
import { podsOf } from "./core/node-sets.ts";

const ZONE_LABEL = "topology.kubernetes.io/zone";
/** How long the result of reading a Node is cached, even if the read was forbidden. Zone labels rarely change. */
export const REREAD_MS = 5 * 60_000;
const RETRY_MS = 30_000;
/** The timeout for reading a Node. It is short so that a slow API server does not delay the rest of the reconcile. */
const TIMEOUT_MS = 3000;

interface Reading {
  /**
   * The Node's zone label. It is "" if the label is missing or the read is forbidden.
   * It is undefined if the Node is gone or the request failed.
   */
  readonly zone: string | undefined;
  /**
   * The Kubernetes Node's external IPs. The list is empty if the Node has none, or if RBAC forbids reading it.
   * It is undefined if the Node is gone or the request failed.
   */
  readonly externalIps?: readonly string[] | undefined;
  readonly untilMs: number;
}

interface KubeNode extends KubeObject {
  readonly status?: { readonly addresses?: readonly { readonly type: string; readonly address: string }[] };
}

export interface MachineZoneDeps {
  readonly client: Pick<KubeClient, "get">;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class MachineZoneReader {
  readonly #deps: MachineZoneDeps;
  readonly #readings = new Map<string, Reading>();
  #isForbidden = false;

  constructor(deps: MachineZoneDeps) {
    this.#deps = deps;
  }

  /**
   * Returns each machine's zone, to be sent to the managers. If a Node is gone or briefly unreadable, the zone that the managers
   * have stored is kept.
   * Returns undefined if no zone is known, or if no manager leads.
   */
  async read(observation: ClusterObservation, signal: AbortSignal): Promise<MachineZones | undefined> {
    const { manager } = observation;
    if (manager.kind === "Unavailable") return undefined;
    const nowMs = this.#deps.clock.monotonicMs();
    for (const [name, { untilMs }] of this.#readings) if (untilMs <= nowMs) this.#readings.delete(name);
    // Include the machines that the nodes last reported, so that a node keeps its zone while it has no scheduled pod.
    const reported = manager.nodes.filter(({ state }) => state !== "retired").map(({ machine }) => machine);
    const scheduled = podsOf(observation, "node").map(({ spec }) => spec?.nodeName);
    const names = [...new Set([...reported, ...scheduled])].filter((name) => name !== undefined).sort();
    const known = new Map(Object.entries(manager.cluster.spec?.machineZones ?? {}));
    const entries = await Promise.all(
      names.map(async (name) => {
        const reading = this.#readings.get(name) ?? (await this.#readNode(name, signal));
        this.#readings.set(name, reading);
        return [name, reading.zone ?? known.get(name) ?? ""] as const;
      }),
    );
    const labelled = entries.filter(([, zone]) => zone !== "");
    return labelled.length === 0 ? undefined : Object.fromEntries(labelled);
  }

  /** Returns each machine's `ExternalIP` addresses, as of the last call of `read`. */
  externalAddresses(): ReadonlyMap<string, readonly string[] | undefined> {
    return new Map([...this.#readings].map(([name, { externalIps }]) => [name, externalIps]));
  }

  async #readNode(name: string, signal: AbortSignal): Promise<Reading> {
    const { client, clock, logger } = this.#deps;
    const untilMs = clock.monotonicMs() + REREAD_MS;
    try {
      const node: KubeNode | undefined = await client.get(NODES, { name }, { signal, timeoutMs: TIMEOUT_MS });
      this.#isForbidden = false;
      if (!node) return { zone: undefined, untilMs };
      const external = node.status?.addresses?.filter(({ type }) => type === "ExternalIP") ?? [];
      const externalIps = external.map(({ address }) => address);
      return { zone: node.metadata.labels?.[ZONE_LABEL] ?? "", externalIps, untilMs };
    } catch (error) {
      signal.throwIfAborted();
      if (statusOf(error) !== 403) {
        logger.warn({ node: name, error: messageOf(error) }, "cannot read the zone label of a Kubernetes node");
        return { zone: undefined, untilMs: clock.monotonicMs() + RETRY_MS };
      }
      const text =
        "the operator may not get Nodes, so placement ignores their zone labels (chart value rbac.readNodes)";
      if (!this.#isForbidden) logger.info({}, text);
      this.#isForbidden = true;
      return { zone: "", externalIps: [], untilMs };
    }
  }
}
