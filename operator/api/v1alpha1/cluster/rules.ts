/**
 * The CEL validation rules of a PikaCluster. The API server checks them, for constraints that types cannot express.
 *
 * Conventions:
 * - Attach a rule that uses `oldSelf` to `spec` or to the root, and test with `has()` whether the old and the new value exist.
 *   On an optional field, a user could bypass the rule by removing the field and adding it again.
 * - Write default values into the rule.
 *   The API server does not apply the defaults inside a nested object that is missing (see structural-schema.ts).
 * - A rule must evaluate without an error on any resource that can be stored.
 * - Rules at the root use `has()` to limit their CEL cost.
 */

import { RESOURCE_NAME_RULE, type ValidationRule } from "../fields.ts";

/** A CEL test that `expression` has the same value for `self` and `oldSelf`. */
function isUnchanged(expression: string): string {
  return `(${expression}) == (${expression.replaceAll("self", "oldSelf")})`;
}

const IS_EXTERNAL = "has(self.etcd) && has(self.etcd.external)";
const MANAGED = "has(self.etcd) && has(self.etcd.managed)";
const ETCD_REPLICAS = `${MANAGED} && has(self.etcd.managed.replicas) ? self.etcd.managed.replicas : 3`;
const ETCD_PREFIX = `${IS_EXTERNAL} && has(self.etcd.external.prefix) ? self.etcd.external.prefix : ''`;
const HAS_ZONES = "has(self.nodes.zones) && size(self.nodes.zones) > 0";

/** The remedy in messages about an immutable field. */
const REVERT_REMEDY = "restore the previous value, or create a new cluster and copy the data with pika import";

export const CLUSTER_SPEC_RULES: readonly ValidationRule[] = [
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
    rule: "!has(self.clientCertificates) || (has(self.mode) && self.mode == 'Required')",
    message: `clientCertificates ${CLIENT_CERTIFICATES_NEED_TLS}`,
  },
];

/**
 * Builds the CEL expressions for the rules on changing the storage of the nodes or of etcd.
 * In these expressions, `self` is the whole PikaCluster.
 */
function storageTerms(role: "nodes" | "etcd") {
  const storage = role === "nodes" ? "self.spec.nodes.storage" : "self.spec.etcd.managed.storage";
  const exists = role === "nodes" ? `has(${storage})` : `${atRoot(MANAGED)} && has(${storage})`;
  const classOf = (parent: string, guard = "") =>
    `(${guard}has(${parent}.storageClassName) ? '=' + ${parent}.storageClassName : '')`;
  const before = (expression: string) => expression.replaceAll("self", "oldSelf");
  const className = classOf(storage, `${exists} && `);
  const size = `quantity(${exists} && has(${storage}.size) ? ${storage}.size : '${role === "nodes" ? "10Gi" : "2Gi"}')`;
  const request = `${storage}.replaceWith`;
  const hasRequest = `${exists} && has(${request})`;
  const repeats = (one: string) => `${classOf(one)} == ${className} && quantity(${one}.size).compareTo(${size}) == 0`;
  const known = `oldSelf.status.volumes.${role}`;
  const isKnown = `has(oldSelf.status) && has(oldSelf.status.volumes) && has(${known})`;
  // The user confirms a replacement of the volumes by repeating the new class and size in `replaceWith`, in the same edit.
  // A matching `replaceWith` that the old spec already had does not count, because it may be a leftover.
  const isConfirmed = `${hasRequest} && ${repeats(request)} && !(${before(hasRequest)} && ${repeats(before(request))})`;
  return {
    isConfirmed,
    isClassConfirmed: `${isConfirmed} && has(${request}.storageClassName)`,
    /**
     * True if `storageClassName` needs no replacement of the volumes. That is so in three cases:
     * - It has not changed.
     * - It names the class that the volumes already have, according to the status.
     * - No PersistentVolumeClaim has ever been bound.
     */
    keepsClass: `${isUnchanged(className)} || (${isKnown} && ((has(${known}.wasBound) && !${known}.wasBound) || ${className} == ${classOf(known)}))`,
    /**
     * True if the new size is at least the previous one.
     * Also true if the edit cancels a `replaceWith` request, by going back to no less than the volumes' actual size in the
     * status. That is possible only until the first volume is replaced.
     */
    keepsSize:
      `${size}.compareTo(${before(size)}) >= 0 || ` +
      `(${before(hasRequest)} && ${isKnown} && has(${known}.size) && ${size}.compareTo(quantity(${known}.size)) >= 0)`,
  };
}

function atRoot(expression: string): string {
  return expression.replaceAll("self.", "self.spec.");
}

const NODES = storageTerms("nodes");
const ETCD = storageTerms("etcd");
const CONFIRM = "repeat the new storageClassName and size in storage.replaceWith, in the same edit";
const KEEP_CLASS = `cannot be changed, set or removed once a volume is bound: restore the previous value. To replace the volumes, name a class and ${CONFIRM}`;
const KEEP_SIZE = "can only grow, because volumes cannot shrink: set the current size or a larger one";

const STORAGE_RULES: readonly ValidationRule[] = [
  {
    rule: `${NODES.keepsClass} || (${NODES.isClassConfirmed})`,
    message: `spec.nodes.storage.storageClassName ${KEEP_CLASS}`,
  },
  {
    rule: `${NODES.keepsSize} || (${NODES.isConfirmed})`,
    message: `spec.nodes.storage.size ${KEEP_SIZE}. To replace the volumes, ${CONFIRM}`,
  },
  {
    rule: `${ETCD.keepsClass} || (${ETCD.isClassConfirmed} && (${atRoot(ETCD_REPLICAS)}) > 1)`,
    message: `spec.etcd.managed.storage.storageClassName ${KEEP_CLASS}. The volume of a single member cannot be replaced`,
  },
  { rule: ETCD.keepsSize, message: `spec.etcd.managed.storage.size ${KEEP_SIZE}` },
];

export const CLUSTER_ROOT_RULES: readonly ValidationRule[] = [RESOURCE_NAME_RULE, ...STORAGE_RULES];
