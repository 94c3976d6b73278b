/** Builds `status.deliveries` and the condition `SecretsDelivered` of a PikaTable. Pure. */

import { andMore } from "../../../../node/base/text/list-some.ts";
import { type DeliveryRecord, MAX_DELIVERIES } from "../../../api/v1alpha1/table/delivery.ts";
import type { Condition } from "../../../kube/core/status-change.ts";
import { makeCondition, type Why } from "../../core/conditions.ts";
import type { LiveTable, TableStatus } from "../../table/core/table-observation.ts";
import type { Admission } from "./client-admission.ts";
import type { Delivery } from "./deliveries.ts";
import type { TeamSecret } from "./team-secret.ts";

const SECRETS_DELIVERED = "SecretsDelivered";
const MAX_LINES = 10;

export interface DeliveryResult {
  readonly delivery: Delivery;
  /** `Unchecked` means that the Secret is filled, and that this reconcile could not compare it with the current login. */
  readonly outcome: "Delivered" | "Unchecked" | Why;
  /** The Secret, if its team asks for this login. */
  readonly secret?: TeamSecret | undefined;
}

export interface DeliveryReport {
  readonly records: readonly DeliveryRecord[];
  /** One result for each delivery in the spec. Filling the Secrets replaces them. */
  results: readonly DeliveryResult[];
  /** The deliveries that have ended, but whose Secrets could not be emptied. */
  readonly leftovers: readonly { readonly delivery: Delivery; readonly fault: Why }[];
  /** What `networkPolicy.clients` says about each namespace of `results`. Empty if the cluster does not restrict its clients. */
  readonly admissions: ReadonlyMap<string, Admission>;
}

/** Returns `status` with the deliveries of `report` in place of any earlier ones. */
export function withDeliveries(status: TableStatus, live: LiveTable, report: DeliveryReport | undefined): TableStatus {
  const { deliveries: _, conditions = [], ...rest } = status;
  const records = report?.records ?? live.status?.deliveries ?? [];
  const own = report && judgeDeliveries(live, report);
  return {
    ...rest,
    ...(records.length > 0 && { deliveries: records.slice(0, MAX_DELIVERIES) }),
    conditions: [...conditions.filter(({ type }) => type !== SECRETS_DELIVERED), ...(own ? [own] : [])],
  };
}

export function describeDelivery({ namespace, name, user }: Delivery): string {
  return `${namespace}/${name}${user === undefined ? "" : ` (user ${user})`}`;
}

function judgeDeliveries(live: LiveTable, { results, leftovers, admissions }: DeliveryReport): Condition | undefined {
  if (results.length + leftovers.length === 0) return undefined;
  const { generation = 0 } = live.metadata;
  const faults: Why[] = results.flatMap(({ delivery, outcome }) =>
    typeof outcome === "string" ? [] : { ...outcome, message: `${describeDelivery(delivery)}: ${outcome.message}` },
  );
  const notes: Why[] = leftovers.map(({ delivery, fault }) => ({
    reason: "NotEmptied",
    message: `${describeDelivery(delivery)} is no longer listed, and may still hold the password: ${fault.message}`,
  }));
  for (const [namespace, admission] of admissions) {
    if (admission === "Admitted") continue;
    (admission === "Excluded" ? faults : notes).push(describeAdmission(namespace, admission));
  }
  if (faults.length === 0 && results.some(({ outcome }) => outcome === "Unchecked")) {
    const before = live.status?.conditions?.find(({ type }) => type === SECRETS_DELIVERED);
    if (before?.observedGeneration === generation) return before;
    faults.push({ reason: "Pending", message: "the Secrets have not been compared with the current spec yet" });
  }
  const whys = [...faults, ...notes];
  const lines = whys.slice(0, MAX_LINES).map(({ message }) => message);
  const message = [...lines, ...andMore(whys.length - lines.length)].join("\n");
  const why: Why = whys[0]
    ? { reason: whys[0].reason, message }
    : { reason: "Delivered", message: "every Secret of deliverTo holds its login" };
  return { ...makeCondition(SECRETS_DELIVERED, faults.length === 0, why), observedGeneration: generation };
}

function describeAdmission(namespace: string, admission: Exclude<Admission, "Admitted">): Why {
  const field = "spec.networkPolicy.clients of the PikaCluster";
  switch (admission) {
    case "Excluded":
      return {
        reason: "BlockedByNetworkPolicy",
        message: `${field} excludes the namespace ${namespace}: add a namespaceSelector that matches it`,
      };
    case "OnlyByAddress":
      return {
        reason: "NetworkPolicyUnchecked",
        message: `${field} excludes the namespace ${namespace}, unless an ipBlock covers its pods`,
      };
    case "NeedsLabels":
      return {
        reason: "NetworkPolicyUnchecked",
        message: `${field} may exclude the namespace ${namespace}: to check its labels, the operator needs get on that Namespace`,
      };
  }
}
