/** Secrets and ConfigMaps of a cluster. An existing Secret keeps its value, and a new value is generated only if there is none. */

import { splitSecrets } from "../../node/base/auth/cluster-secret.ts";
import { readOnlyTokenOf } from "../../node/base/auth/read-only-token.ts";
import { decodeText } from "../../node/base/text/encoding.ts";
import { SECRETS } from "../kube/secret-reader.ts";
import { DEFAULT_REQUESTS, labelsOf, MEMORY_LIMITED, nameOf, secretNames } from "./child-names.ts";
import { type ClusterBlueprint, childMetadata, type PlannedChild } from "./cluster-blueprint.ts";
import { CONFIG_MAPS } from "./kinds.ts";

/** The number of random bytes in a generated password, which is written in hexadecimal. */
export const PASSWORD_SIZE_BYTES = 16;
/** Key of the administrator's password in the Secret that the operator makes. */
export const ADMIN_KEY = "password";
/** The key that holds the cluster secret. Its value has one line, or two during a rotation. */
export const CLUSTER_SECRET_KEY = "secret";

/** A Secret's desired value, and the resourceVersion that the value was read from. `version` is absent for a new Secret. */
export interface SecretChoice {
  /** The value in base64, as Kubernetes stores it. */
  readonly value: string;
  readonly version?: string | undefined;
}

/**
 * Plans a Secret with one key. The write is conditional on the resourceVersion that was read, so that it cannot overwrite a
 * user's concurrent change.
 */
function opaqueSecret(
  blueprint: ClusterBlueprint,
  { name, key }: { readonly name: string; readonly key: string },
  { value, version }: SecretChoice,
): PlannedChild {
  const metadata = childMetadata(blueprint, name, labelsOf(blueprint.name));
  const object = { metadata, type: "Opaque", data: { [key]: value } };
  return { resource: SECRETS, object, ...(version === undefined ? {} : { resourceVersion: version }) };
}

/**
 * Returns the Secrets with the cluster secret and the admin password.
 * @param choices `admin` is undefined if the user supplies that Secret.
 */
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
 * Builds the Secret `<cluster>-read-only-token`, which holds the token and the CA that verifies the managers.
 * The token is derived from the current cluster secret. Returns undefined if that secret is empty.
 * @param sources both values are in base64.
 */
export function readOnlyTokenSecret(
  place: Pick<ClusterBlueprint, "namespace" | "name">,
  sources: { readonly clusterSecret: string; readonly ca: string },
): PlannedChild | undefined {
  const [secret] = decodeClusterSecrets(sources.clusterSecret);
  if (secret === undefined) return undefined;
  const metadata = childMetadata(place, secretNames.readOnlyToken(place.name), labelsOf(place.name));
  const data = { [CLUSTER_SECRET_KEY]: btoa(readOnlyTokenOf(secret)), "ca.crt": sources.ca };
  const object = { metadata, type: "Opaque", data };
  return { resource: SECRETS, object };
}

/**
 * Builds the ConfigMap from which managers read the cluster id at each start. The variable's name says what they may do:
 * - `PIKA_NEW_CLUSTER_ID`, until the metadata are first written: create the cluster in an empty etcd.
 * - `PIKA_CLUSTER_ID`, afterwards: require that etcd already contains this cluster.
 * - `PIKA_REBUILD_CLUSTER_ID`, at the user's request: rebuild an empty etcd from the nodes.
 *
 * The variable is not in the pod template, because a pod of an old revision would then start with an outdated one.
 * The annotations record the pods' default resources, so that deleted StatefulSets are recreated with the same ones.
 */
export function managerConfig(blueprint: ClusterBlueprint): PlannedChild {
  const { name, clusterId, isBootstrapped, isRebuilding } = blueprint;
  const existing = isRebuilding ? "PIKA_REBUILD_CLUSTER_ID" : "PIKA_CLUSTER_ID";
  const metadata = childMetadata(blueprint, nameOf(name, "manager"), labelsOf(name, "manager"));
  const annotations = {
    ...(blueprint.hasDefaultRequests && { [DEFAULT_REQUESTS]: "true" }),
    ...(blueprint.predatesMemoryLimit && { [MEMORY_LIMITED]: "false" }),
  };
  return {
    resource: CONFIG_MAPS,
    object: {
      metadata: { ...metadata, ...(Object.keys(annotations).length > 0 && { annotations }) },
      data: {
        [isBootstrapped ? existing : "PIKA_NEW_CLUSTER_ID"]: clusterId,
        // The stored metadata may still hold a level at which managers refuse to start. The spec no longer does, or it would
        // have been refused, but the managers can get the new spec only once they run.
        PIKA_RAISE_HELD_LEVEL: "true",
      },
    },
  };
}

/** Returns the secrets in the base64 value of a cluster's Secret. @throws OperatingError `BadEncoding` */
export function decodeClusterSecrets(value = ""): readonly string[] {
  return splitSecrets(decodeText(Buffer.from(value, "base64"), "the value of the Secret <cluster>-secret"));
}
