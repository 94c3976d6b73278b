/**
 * When a pod must be renewed (docs/operator.md): the hash of the inputs that it was made from. What the builders render
 * from them is not in it, so a newer operator that renders another template restarts nothing.
 * The shapes here are kept for ever: a field is added only where its absence hashes as before (undefined is dropped).
 */

import { createHash } from "node:crypto";
import { hasCertificateSource } from "../api/v1alpha1/cluster/client-tls.ts";
import { DEFAULT_ETCD_SIZE } from "../api/v1alpha1/pika-cluster.ts";
import { canonicalJson } from "../kube/core/intent.ts";
import type { Role } from "./child-names.ts";
import { type ClusterBlueprint, etcdIsManaged } from "./cluster-blueprint.ts";

/** Grows when what is hashed changes its meaning: every pod is renewed then. */
const INPUT_FORMAT = 1;

/** SHA-256 of a role's inputs, hex. */
export function inputHash(blueprint: ClusterBlueprint, role: Role): string {
  const inputs = { format: INPUT_FORMAT, role, ...inputsOf(blueprint, role) };
  return createHash("sha256").update(canonicalJson(inputs)).digest("hex");
}

/** The size of a volume that etcd's quota is a share of, as the spec has or had it. */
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
        engine: blueprint.engine,
        // Which certificate it is, and the mode, change while they run.
        clientTls: hasCertificateSource(spec.tls) || undefined,
        clientCertificates: spec.tls.clientCertificates && true,
      };
    case "manager":
      return { version, image, podTemplate: dropEmpty(spec.manager.podTemplate), ...externalInputs(blueprint) };
    case "etcd":
      // Both are read at etcd's start alone: the authorities that it trusts, though its own certificate is read at each
      // handshake, and its quota, which is a share of the volume.
      return {
        image: blueprint.etcdImage,
        podTemplate: dropEmpty(spec.etcd?.managed?.podTemplate),
        authorities: blueprint.etcdAuthorities,
        // Said or not, the default hashes the same.
        size: quotaSize === DEFAULT_ETCD_SIZE ? undefined : quotaSize,
      };
  }
}

/** A template that says nothing is as good as none. */
function dropEmpty(template: object | undefined): object | undefined {
  return Object.keys(template ?? {}).length === 0 ? undefined : template;
}

/** Managers read the Secrets' files again and again, but only at their start which files there are, and the user. */
function externalInputs(blueprint: ClusterBlueprint): Readonly<Record<string, unknown>> {
  if (etcdIsManaged(blueprint)) return {};
  const { spec, hasEtcdCertificate, etcdUser } = blueprint;
  const external = spec.etcd?.external;
  const lacksCertificate = external?.tlsSecretRef !== undefined && !hasEtcdCertificate;
  return { etcd: external, etcdCertificate: lacksCertificate ? false : undefined, etcdUser };
}
