/**
 * Reads the Kubernetes objects of one PikaCluster, and forwards ports to its pods.
 * The contents of Secrets are never written to disk.
 */

import type { Clock } from "../../node/base/clock.ts";
import { codeOf, OperatingError } from "../../node/base/errors.ts";
import { refuseOldCluster } from "../../node/meta/old-cluster.ts";
import { decodeValues } from "../api/v1alpha1/passwords.ts";
import { CLUSTER_LABEL, COMPONENT_LABEL, type Component } from "../resources/child-names.ts";
import type { ClusterObject, MemberObject, Pod } from "./cluster-objects.ts";
import type { Kubectl } from "./kubectl.ts";
import { PortRelay, type RelayTarget } from "./port-relay.ts";

export class ClusterLink {
  /** The PikaCluster as it was when the command started. */
  readonly object: ClusterObject;
  readonly name: string;
  readonly namespace: string;
  readonly kubectl: Kubectl;
  readonly clock: Clock;
  readonly #relays: PortRelay[] = [];

  constructor(object: ClusterObject, kubectl: Kubectl, clock: Clock) {
    this.object = object;
    this.name = object.metadata.name;
    this.namespace = object.metadata.namespace;
    this.kubectl = kubectl;
    this.clock = clock;
  }

  /** Checks the feature level in the PikaCluster's status, for the verbs that do not talk to the managers. */
  refuseOldCluster(): void {
    const level = this.object.status?.featureLevel;
    if (level) refuseOldCluster({ featureLevel: Number(level) }, `PikaCluster ${this.name}`);
  }

  /** kubectl's `--selector` flag for the cluster's child objects. @param roles the roles to select; empty for all. */
  selector(roles: readonly string[] = []): string {
    return `--selector=${CLUSTER_LABEL}=${this.name}${roles.length > 0 ? `,${COMPONENT_LABEL} in (${roles})` : ""}`;
  }

  listPods(role?: Component): Promise<Pod[]> {
    return this.kubectl.list<Pod>(["pods", this.selector(role && [role])]);
  }

  async listMembers(plural: "pikatables" | "pikabackups"): Promise<MemberObject[]> {
    const all = await this.kubectl.list<MemberObject>([`${plural}.pika.io`]);
    return all.filter(({ spec }) => spec.clusterRef.name === this.name);
  }

  /** Returns a Secret's decoded values, or undefined if the Secret does not exist. */
  async readSecret(name: string): Promise<Readonly<Record<string, string>> | undefined> {
    try {
      return decodeValues((await this.kubectl.get<{ data?: Record<string, string> }>("secrets", name)).data ?? {});
    } catch (error) {
      if (codeOf(error) === "NotFound") return undefined;
      throw error;
    }
  }

  /** Reads a Secret that the operator creates. @throws OperatingError `ManagerUnavailable` if it does not exist yet. */
  async readOwnSecret(name: string): Promise<Readonly<Record<string, string>>> {
    const values = await this.readSecret(name);
    if (values) return values;
    throw new OperatingError("ManagerUnavailable", `the operator has not created the Secret ${name} yet`);
  }

  /** Opens a local port that relays to a pod, until the relay or this link is closed. */
  async relay(target: RelayTarget): Promise<{ readonly relay: PortRelay; readonly port: number }> {
    const relay = new PortRelay(target, this);
    this.#relays.push(relay);
    return { relay, port: await relay.listen() };
  }

  close(): void {
    for (const relay of this.#relays) relay.close();
  }
}
