/**
 * Hashes the settings from which a role's pods are built, their "inputs".
 * A pod is restarted when that hash changes (docs/operator.md).
 * The rendered pod template is not hashed, so a newer operator that renders it differently restarts nothing.
 * Keep the hashed structure stable. A new field must be undefined for existing clusters, so that their hash stays the same.
 */

import { sha256 } from "../../node/base/auth/mac.ts";
import { clientTlsOf } from "../api/v1alpha1/cluster/client-tls.ts";
import { DEFAULT_ETCD_SIZE } from "../api/v1alpha1/pika-cluster.ts";
import { canonicalJson } from "../kube/core/intent.ts";
import type { Role } from "./child-names.ts";
import { type ClusterBlueprint, etcdIsManaged } from "./cluster-blueprint.ts";

/** Increase this when the meaning of the hashed inputs changes. That restarts every pod. */
const INPUT_FORMAT = 1;

/** Returns the SHA-256, in hex, of the settings whose change must restart the role's pods. */
export function inputHash(blueprint: ClusterBlueprint, role: Role): string {
  const inputs = { format: INPUT_FORMAT, role, ...inputsOf(blueprint, role) };
  return sha256(canonicalJson(inputs));
}

/**
 * Returns the volume size from which etcd's storage quota is derived.
 * This is the size in the spec, or the previous size while etcd's volumes have not all grown yet.
 */
export function quotaSizeOf({ spec, etcdQuotaSize }: ClusterBlueprint): string {
  return etcdQuotaSize ?? spec.etcd?.managed?.storage.size ?? DEFAULT_ETCD_SIZE;
}

function inputsOf(blueprint: ClusterBlueprint, role: Role): Readonly<Record<string, unknown>> {
  const { spec, version, image } = blueprint;
  const quotaSize = quotaSizeOf(blueprint);
  switch (role) {
    case "node":
      return {
        version,
        image,
        podTemplate: dropEmpty(spec.nodes.podTemplate),
        config: blueprint.nodeFlags,
        // Hash only whether there is a certificate. Nodes pick up a new certificate or TLS mode without a restart.
        clientTls: clientTlsOf(blueprint).source && true,
        clientCertificates: spec.tls.clientCertificates && true,
      };
    case "manager":
      return { version, image, podTemplate: dropEmpty(spec.manager.podTemplate), ...externalInputs(blueprint) };
    case "etcd":
      // etcd reads its CAs and its storage quota only at startup, so a change of either must change the hash and restart it.
      // The quota is derived from `size`. etcd's own certificate is left out, because etcd rereads it at each handshake.
      return {
        image: blueprint.etcdImage,
        podTemplate: dropEmpty(spec.etcd?.managed?.podTemplate),
        authorities: blueprint.etcdCas,
        // The default size gives the same hash whether or not the spec states it.
        size: quotaSize === DEFAULT_ETCD_SIZE ? undefined : quotaSize,
      };
  }
}

/** Converts `{}` to undefined, so that an empty pod template and an absent one give the same hash. */
function dropEmpty(template: object | undefined): object | undefined {
  return Object.keys(template ?? {}).length === 0 ? undefined : template;
}

/**
 * Returns the settings of an external etcd whose change must restart the managers.
 * They include the user name, and which credential files exist. The files' contents are left out, because managers reload them.
 */
function externalInputs(blueprint: ClusterBlueprint): Readonly<Record<string, unknown>> {
  if (etcdIsManaged(blueprint)) return {};
  const { spec, hasEtcdCertificate, etcdUser } = blueprint;
  const external = spec.etcd?.external;
  const lacksCertificate = external?.tlsSecretRef !== undefined && !hasEtcdCertificate;
  return { etcd: external, etcdCertificate: lacksCertificate ? false : undefined, etcdUser };
}
