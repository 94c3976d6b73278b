/**
 * Secrets and ConfigMaps of a cluster. Secrets keep the value that is there: a new one is made only where there is none.
 */

import { splitSecrets } from "../../node/base/auth/cluster-secret.ts";
import { readOnlyTokenOf } from "../../node/base/auth/read-only-token.ts";
import { decodeText } from "../../node/base/text/encoding.ts";
import { SECRETS } from "../kube/secret-reader.ts";
import { labelsOf, nameOf, secretNames } from "./child-names.ts";
import { type ClusterBlueprint, childMetadata, type PlannedChild } from "./cluster-blueprint.ts";
import { CONFIG_MAPS } from "./kinds.ts";

/** Key of the administrator's password in the Secret that the operator makes. */
export const ADMIN_KEY = "password";
/** Key of the processes' secret; one line, two during a rotation. */
export const CLUSTER_SECRET_KEY = "secret";

/** What a Secret shall hold, and the version of the one that this was read from; absent: it is new. */
export interface SecretChoice {
  /** In base64, as it is kept. */
  readonly value: string;
  readonly version?: string | undefined;
}

/** A Secret with one value. What a person changed since it was read is not written over. */
function opaqueSecret(
  blueprint: ClusterBlueprint,
  { name, key }: { readonly name: string; readonly key: string },
  { value, version }: SecretChoice,
): PlannedChild {
  const metadata = childMetadata(blueprint, name, labelsOf(blueprint.name));
  const object = { metadata, type: "Opaque", data: { [key]: value } };
  return { resource: SECRETS, object, ...(version === undefined ? {} : { resourceVersion: version }) };
}

/** @param choices the administrator's is absent where the user gives a Secret. */
export function secrets(
  blueprint: ClusterBlueprint,
  choices: { readonly cluster: SecretChoice; readonly admin: SecretChoice | undefined },
): PlannedChild[] {
  const { name } = blueprint;
  const place = { name: secretNames.cluster(name), key: CLUSTER_SECRET_KEY };
  const cluster = opaqueSecret(blueprint, place, choices.cluster);
  if (choices.admin === undefined) return [cluster];
  return [cluster, opaqueSecret(blueprint, { name: secretNames.admin(name), key: ADMIN_KEY }, choices.admin)];
}

/**
 * `<c>-read-only-token`: the token of the cluster secret that is in use, and the CA that verifies the managers.
 * Undefined if the cluster secret is empty. @param sources in base64.
 */
export function readOnlyTokenSecret(
  place: Pick<ClusterBlueprint, "namespace" | "name">,
  sources: { readonly clusterSecret: string; readonly ca: string },
): PlannedChild | undefined {
  const [secret] = splitSecrets(decodeText(Buffer.from(sources.clusterSecret, "base64")));
  if (secret === undefined) return undefined;
  const metadata = childMetadata(place, secretNames.readOnlyToken(place.name), labelsOf(place.name));
  const data = { [CLUSTER_SECRET_KEY]: btoa(readOnlyTokenOf(secret)), "ca.crt": sources.ca };
  const object = { metadata, type: "Opaque", data };
  return { resource: SECRETS, object };
}

/**
 * What managers read from the environment at each start: the cluster that must be in the store, or, until it is there,
 * the one that they may make. It is no part of the template, so that a pod never starts by what was true earlier.
 */
export function managerConfig(blueprint: ClusterBlueprint): PlannedChild {
  const { name, clusterId, isBootstrapped, isRebuilding } = blueprint;
  const existing = isRebuilding ? "PIKA_REBUILD_CLUSTER_ID" : "PIKA_CLUSTER_ID";
  return {
    resource: CONFIG_MAPS,
    object: {
      metadata: childMetadata(blueprint, nameOf(name, "manager"), labelsOf(name, "manager")),
      data: { [isBootstrapped ? existing : "PIKA_NEW_CLUSTER_ID"]: clusterId },
    },
  };
}
