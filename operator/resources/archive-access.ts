/** What a pod needs to reach an archive: flags, credentials and volumes. The archiver, restores and replicators share it. Pure. */

import { type ArchiveLocation, storeFlagsOf } from "../api/v1alpha1/archive-location.ts";
import {
  type BackupSpec,
  CREDENTIAL_KEYS,
  encryptionFlagsOf,
  OPTIONAL_CREDENTIAL_KEYS,
} from "../api/v1alpha1/backup.ts";
import { CREDENTIALS_HASH } from "./child-names.ts";
import { asArguments, type PodParts, type PodPlace, secretVolume, type UserTemplate } from "./pods.ts";

const CA_FOLDER = "/etc/pika/archive-ca";
const VOLUME_FOLDER = "/archive";

export interface ArchiveAccess {
  readonly location: ArchiveLocation & Pick<BackupSpec, "serverSideEncryption">;
  /** A hash of the Secrets that `location` refers to. */
  readonly credentialsHash: string;
  /** The proxy variables to add to `env`, in addition to the variables of the pod's template. */
  readonly proxyVariables?: NonNullable<PodParts["env"]>;
}

/**
 * Adds the archive's flags, credentials and volumes to `parts`. Our credential variables override variables of the same name in
 * the user's template.
 */
export function withArchive(
  parts: PodParts,
  { location, credentialsHash, proxyVariables = [] }: ArchiveAccess,
): PodParts {
  const { credentialsSecretRef, caSecretRef, volumeClaimName } = location;
  const url = location.url.replace(/^file:\/\//, `file://${VOLUME_FOLDER}`);
  const flags = {
    ...storeFlagsOf({ ...location, url }, caSecretRef && `${CA_FOLDER}/ca.crt`),
    ...(parts.role === "archiver" ? encryptionFlagsOf(location) : {}),
  };
  const env = credentialsSecretRef ? credentialVariables(credentialsSecretRef.name) : [];
  const ownEnv = parts.template?.env?.filter(({ name }) => !env.some((variable) => variable.name === name));
  const mounts = [...parts.mounts];
  const volumes = [...parts.volumes];
  if (caSecretRef) {
    mounts.push({ name: "archive-ca", mountPath: CA_FOLDER, readOnly: true });
    volumes.push(secretVolume("archive-ca", caSecretRef.name, { key: caSecretRef.key, path: "ca.crt" }));
  }
  if (volumeClaimName !== undefined) {
    mounts.push({ name: "archive", mountPath: VOLUME_FOLDER, readOnly: parts.role !== "archiver" });
    volumes.push({ name: "archive", persistentVolumeClaim: { claimName: volumeClaimName } });
  }
  return {
    ...parts,
    template: { ...parts.template, env: ownEnv },
    annotations: { [CREDENTIALS_HASH]: credentialsHash },
    // Escape `$`. Kubernetes would expand $(NAME) in user-supplied text to that variable, which may be a credential.
    args: [...parts.args, ...asArguments(flags)].map((text) => text.replaceAll("$", () => "$$")),
    env: [...(parts.env ?? []), ...env, ...proxyVariables],
    mounts,
    volumes,
  };
}

function credentialVariables(secret: string) {
  const variable = (key: string, more = {}) => ({
    name: key,
    valueFrom: { secretKeyRef: { name: secret, key, ...more } },
  });
  return [
    ...CREDENTIAL_KEYS.map((key) => variable(key)),
    ...OPTIONAL_CREDENTIAL_KEYS.map((key) => variable(key, { optional: true })),
  ];
}

/**
 * `spec.backup.podTemplate` with defaults. The pod runs the nodes' image, so its pull settings and security context default to
 * those of the nodes.
 */
export function backupTemplateOf({ spec }: PodPlace): NonNullable<UserTemplate> {
  const { imagePullSecrets, imagePullPolicy, securityContext } = spec.nodes.podTemplate ?? {};
  return { imagePullSecrets, imagePullPolicy, securityContext, ...spec.backup?.podTemplate };
}
