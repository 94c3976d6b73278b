/**
 * The CEL validation rules of a PikaCluster. The API server checks them, for constraints that types cannot express.
 *
 * Conventions:
 * - Transition rules are attached to `spec` or the root, and test `has()` on the old and the new value.
 *   If such a rule were attached to an optional field, a user could bypass it by removing the field and adding it again.
 * - The API server does not fill in a missing nested object (see structural-schema.ts).
 *   So each rule supplies the default values itself.
 * - A rule must evaluate without an error on any resource that can be stored.
 * - Rules at the root use `has()` to limit their CEL cost.
 */

import { RESOURCE_NAME_RULE, type ValidationRule } from "../fields.ts";

/** A CEL test that `expression` has the same value for `self` and `oldSelf`. */
function isUnchanged(expression: string): string {
  return `(${expression}) == (${expression.replaceAll("self", "oldSelf")})`;
}

const NODE_SIZE = "has(self.nodes.storage) && has(self.nodes.storage.size) ? self.nodes.storage.size : '10Gi'";
const NODE_CLASS =
  "has(self.nodes.storage) && has(self.nodes.storage.storageClassName) ? '=' + self.nodes.storage.storageClassName : ''";
const IS_EXTERNAL = "has(self.etcd) && has(self.etcd.external)";
const MANAGED = "has(self.etcd) && has(self.etcd.managed)";
const ETCD_STORAGE = `${MANAGED} && has(self.etcd.managed.storage)`;
const ETCD_SIZE = `${ETCD_STORAGE} && has(self.etcd.managed.storage.size) ? self.etcd.managed.storage.size : '2Gi'`;
const ETCD_CLASS = `${ETCD_STORAGE} && has(self.etcd.managed.storage.storageClassName) ? '=' + self.etcd.managed.storage.storageClassName : ''`;
const ETCD_REPLICAS = `${MANAGED} && has(self.etcd.managed.replicas) ? self.etcd.managed.replicas : 3`;
const ETCD_PREFIX = `${IS_EXTERNAL} && has(self.etcd.external.prefix) ? self.etcd.external.prefix : ''`;
const HAS_ZONES = "has(self.nodes.zones) && size(self.nodes.zones) > 0";

function growsOnly(size: string): string {
  return `quantity(${size}).compareTo(quantity(${size.replaceAll("self", "oldSelf")})) >= 0`;
}

/** The remedy in messages about an immutable field. */
const REVERT_REMEDY = "restore the previous value, or create a new cluster and copy the data with pika import";
const KEEP_SIZE = "can only grow, because volumes cannot shrink: set the current size or a larger one";

export const CLUSTER_SPEC_RULES: readonly ValidationRule[] = [
  { rule: growsOnly(NODE_SIZE), message: `spec.nodes.storage.size ${KEEP_SIZE}` },
  {
    rule: isUnchanged(HAS_ZONES),
    message: `spec.nodes.zones cannot go from none to some or back, since the nodes' names depend on it: ${REVERT_REMEDY}`,
  },
  {
    rule: isUnchanged(IS_EXTERNAL),
    message: `spec.etcd cannot change between managed and external, since the metadata is there: ${REVERT_REMEDY}`,
  },
  {
    rule: isUnchanged(ETCD_PREFIX),
    message: `spec.etcd.external.prefix cannot be changed, since the metadata is under it: ${REVERT_REMEDY}`,
  },
  {
    rule: isUnchanged(ETCD_REPLICAS),
    message: `spec.etcd.managed.replicas is fixed when the cluster is created: ${REVERT_REMEDY}`,
  },
  { rule: growsOnly(ETCD_SIZE), message: `spec.etcd.managed.storage.size ${KEEP_SIZE}` },
];

export const ETCD_RULES: readonly ValidationRule[] = [
  {
    rule: "!(has(self.managed) && has(self.external))",
    message: "at most one of managed and external may be set: remove one",
  },
];

export const CLIENT_CERTIFICATES_NEED_TLS =
  "needs mode Required, because a plain connection has no certificate: set it";

export const TLS_RULES: readonly ValidationRule[] = [
  {
    rule: "!(has(self.secretRef) && has(self.certManager))",
    message: "at most one of secretRef and certManager may be set: remove one",
  },
  {
    rule: "!has(self.mode) || self.mode != 'Required' || has(self.secretRef) || has(self.certManager)",
    message: "mode Required needs a certificate: set secretRef or certManager",
  },
  {
    rule: "!has(self.clientCertificates) || (has(self.mode) && self.mode == 'Required')",
    message: `clientCertificates ${CLIENT_CERTIFICATES_NEED_TLS}`,
  },
];

/**
 * The rule that a StorageClass may change only while the status says that no claim was ever bound.
 * Changing it back to the class in the status is always allowed.
 * @param className a CEL expression for the class, in which `self` is the spec.
 */
function keepsClassOnceBound(field: string, className: string, role: "nodes" | "etcd"): ValidationRule {
  const wanted = className.replaceAll("self.", "self.spec.");
  const known = `oldSelf.status.volumes.${role}`;
  const inUse = `has(${known}.storageClassName) ? '=' + ${known}.storageClassName : ''`;
  return {
    rule:
      `${isUnchanged(wanted)} || (has(oldSelf.status) && has(oldSelf.status.volumes) && has(${known}) && ` +
      `((has(${known}.wasBound) && !${known}.wasBound) || (${wanted}) == (${inUse})))`,
    message: `${field} cannot be changed, set or removed unless status.volumes.${role}.wasBound is false, since volumes keep their class: ${REVERT_REMEDY}`,
  };
}

export const CLUSTER_ROOT_RULES: readonly ValidationRule[] = [
  RESOURCE_NAME_RULE,
  keepsClassOnceBound("spec.nodes.storage.storageClassName", NODE_CLASS, "nodes"),
  keepsClassOnceBound("spec.etcd.managed.storage.storageClassName", ETCD_CLASS, "etcd"),
  {
    rule:
      "!has(oldSelf.spec.nodes.zones) || !has(self.status) || !has(self.status.nodes) || !has(self.status.nodes.zones) || " +
      "(has(self.status.featureLevel) && self.status.featureLevel != '1') || " +
      "oldSelf.spec.nodes.zones.all(zone, (has(self.spec.nodes.zones) && self.spec.nodes.zones.exists(kept, kept.name == zone.name)) || " +
      "!self.status.nodes.zones.exists(used, used.name == zone.name && has(used.nodes) && used.nodes > 0))",
    message:
      "a zone that still has nodes cannot be removed from spec.nodes.zones at feature level 1, where replicas do not move: keep the zone until status.featureLevel is 2",
  },
];
