/**
 * Builds a PikaCluster's status for `spec.service.announce`: the nodes' external addresses, the addresses that are still pending,
 * and the `AccessAtRisk` warning. Pure.
 */

import { listSome } from "../../../../node/base/text/list-some.ts";
import { ANNOUNCE_FIELD } from "../../../api/v1alpha1/cluster/announce.ts";
import { MAX_EXTERNAL_ADDRESSES } from "../../../api/v1alpha1/cluster/status.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import type { NodeSpread } from "../../../resources/node-spread.ts";
import {
  announcedAddresses,
  isApplied,
  planExternalAccess,
  resolveAddresses,
} from "../../cluster/core/external-addresses.ts";
import type { ClusterObservation, ClusterStatus } from "../../core/cluster-observation.ts";
import { makeCondition } from "../../core/conditions.ts";
import { COMPLETE, retry, type TaskResult, waitFor } from "../../core/task.ts";
import { ACCESS_AT_RISK } from "../../table/core/table-conditions.ts";

const ADDRESSES_ANNOUNCED = "AddressesAnnounced";

/** Returns `Complete` once every node has an external address and knows the addresses of the other nodes. */
export function judgeExternalAccess(observation: ClusterObservation, spread: NodeSpread): TaskResult {
  const { spec, manager } = observation;
  if (!spec.service.announce || manager.kind === "Unavailable") return COMPLETE;
  const pending = resolveAddresses(observation, spread).filter((node) => node.address === undefined);
  const [first] = pending;
  if (first === undefined) {
    const isDone = isApplied(observation, planExternalAccess(observation, spread));
    return isDone ? COMPLETE : retry("Applying", "sending the external addresses to the nodes");
  }
  const names = listSome(pending.filter(({ awaits }) => awaits === first.awaits).map(({ pod }) => pod));
  switch (first.awaits) {
    case "load balancer":
      return waitFor(
        "LoadBalancerPending",
        `the load balancer has no address yet for ${names}: kubectl describe service ${first.pod} says why; without a load balancer controller, set ${ANNOUNCE_FIELD}.type to NodePort`,
      );
    case "machine":
      return waitFor("AddressPending", `there is no external address for ${names} until the pod runs on a machine`);
    case "service":
      return waitFor(
        "AddressPending",
        `there is no Service of the type ${spec.service.announce.type} yet for ${names}`,
      );
  }
}

export function externalPartOf(observation: ClusterObservation): Pick<ClusterStatus, "externalAddresses"> {
  const externalAddresses = [...announcedAddresses(observation)]
    .map(([node, address]) => ({ node, ...address }))
    .toSorted((a, b) => a.node.length - b.node.length || (a.node < b.node ? -1 : 1))
    .slice(0, MAX_EXTERNAL_ADDRESSES);
  return externalAddresses.length === 0 ? {} : { externalAddresses };
}

/**
 * Builds the conditions `AddressesAnnounced` and `AccessAtRisk`, which report on access from outside Kubernetes.
 * They keep their previous values while no manager leads or the spec is refused.
 * @param spread the planned node count per zone. Undefined while the spec is refused, in which case no Service is changed.
 */
export function externalConditions(observation: ClusterObservation, spread: NodeSpread | undefined): Condition[] {
  const { live, spec, manager } = observation;
  if (spec.suspend || (spread && !spec.service.announce)) return [];
  if (spread === undefined || manager.kind === "Unavailable") {
    return live.status?.conditions?.filter(({ type }) => type === ADDRESSES_ANNOUNCED || type === ACCESS_AT_RISK) ?? [];
  }
  return [judgeAnnounced(observation, spread), ...judgeExposure(observation)];
}

function judgeAnnounced(observation: ClusterObservation, spread: NodeSpread): Condition {
  const result = judgeExternalAccess(observation, spread);
  if (result.kind !== "Complete") return makeCondition(ADDRESSES_ANNOUNCED, false, result);
  const { enabled, clients } = observation.spec.networkPolicy;
  if (enabled && clients !== undefined && !clients.some((peer) => "ipBlock" in peer)) {
    const message =
      "spec.networkPolicy.clients has no ipBlock, so it admits no client outside Kubernetes: add the range that their connections come from";
    return makeCondition(ADDRESSES_ANNOUNCED, false, { reason: "BlockedByNetworkPolicy", message });
  }
  const message = "every node has an external address; status.externalAddresses lists them";
  return makeCondition(ADDRESSES_ANNOUNCED, true, { reason: "Announced", message });
}

function judgeExposure({ spec, live, openTables = [] }: ClusterObservation): Condition[] {
  const needsCertificate = spec.tls.clientCertificates && live.status?.tls?.clients?.requiresCertificate;
  if (openTables.length === 0 || needsCertificate) return [];
  const message = `anybody who reaches the external addresses can read and write the tables without a password (${listSome(openTables)}): set spec.passwordSecretRef in their PikaTables, instead of spec.access`;
  return [makeCondition(ACCESS_AT_RISK, true, { reason: "ExposedWithoutPassword", message })];
}
