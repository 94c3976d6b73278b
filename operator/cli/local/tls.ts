/**
 * `spec.tls` for a local cluster. The certificate comes from a Secret in the manifests,
 * or else from a CA that `pika up` generates. A local cluster listens only on loopback, so TLS is off unless a mode is set.
 */

import { messageOf } from "../../../node/base/errors.ts";
import { createServerCredentials } from "../../../node/base/tls/credentials.ts";
import { clientTlsOf } from "../../api/v1alpha1/cluster/client-tls.ts";
import type { Located, Manifest, ManifestProblem } from "../../api/v1alpha1/manifest.ts";
import type { PikaCluster } from "../../api/v1alpha1/pika-cluster.ts";
import { secretValue } from "../../api/v1alpha1/secret.ts";

/** A certificate with its key and CA, as PEM text. `ca` is "" if the Secret has no CA. */
export interface LocalCertificate {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

export interface LocalTls {
  readonly mode: "preferred" | "required";
  /** Undefined if `pika up` generates the certificate. */
  readonly certificate: LocalCertificate | undefined;
}

interface LocalTlsResult {
  readonly tls?: LocalTls;
  readonly notice?: string;
  readonly problem?: ManifestProblem;
}

export function planLocalTls(cluster: Located<PikaCluster>, { secrets }: Manifest): LocalTlsResult {
  const { mode, source } = clientTlsOf(cluster.object);
  const { secretRef, certManager, extraHosts = [] } = cluster.object.spec.tls;
  if (source !== undefined && cluster.object.spec.tls.mode === undefined)
    return { notice: "spec.tls has no mode, so TLS is off outside Kubernetes: set it to Preferred or Required" };
  if (mode === "Disabled") return {};
  const tls = { mode: mode === "Required" ? "required" : "preferred", certificate: undefined } as const;
  if (certManager !== undefined)
    return { tls, notice: "spec.tls.certManager has no effect outside Kubernetes: using a generated test certificate" };
  if (secretRef === undefined && extraHosts.length > 0)
    return { tls, notice: "spec.tls.extraHosts has no effect outside Kubernetes: using a generated test certificate" };
  if (secretRef === undefined) return { tls };
  const secret = secrets.findLast(({ object }) => object.metadata.name === secretRef.name)?.object;
  if (secret === undefined) {
    return {
      tls,
      notice: `there is no Secret ${secretRef.name} in these files: using a generated test certificate`,
    };
  }
  const [cert = "", key = "", ca = ""] = ["tls.crt", "tls.key", "ca.crt"].map((name) => secretValue(secret, name));
  try {
    createServerCredentials({ cert, key, ca });
    return { tls: { ...tls, certificate: { cert, key, ca } } };
  } catch (error) {
    return {
      problem: cluster.problem(["spec", "tls", "secretRef"], `in the Secret ${secretRef.name} ${messageOf(error)}`),
    };
  }
}
