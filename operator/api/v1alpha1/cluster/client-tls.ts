/** Resolves `spec.tls` to a mode and a source of the certificate, for the operator, its plugin and `pika up`. Pure. */

export const TLS_MODES = ["Disabled", "Preferred", "Required"] as const;
export type TlsMode = (typeof TLS_MODES)[number];

/**
 * The name of the file with the CAs against which nodes verify client certificates.
 * It is in the same directory as the nodes' own certificate.
 */
export const CLIENT_CA_FILE = "client-ca.crt";

export interface ClientTls {
  readonly mode: TlsMode;
  /** Where the nodes' certificate comes from. Undefined if they have none. A named certificate is mounted in any mode. */
  readonly source: "secretRef" | "certManager" | "generated" | undefined;
}

interface DeclaredTls {
  readonly spec: {
    readonly tls: { readonly mode?: TlsMode | undefined; readonly secretRef?: unknown; readonly certManager?: unknown };
  };
  /** The mode if the spec names none. The operator chooses it for each cluster. Under `pika up` it is absent, which means Disabled. */
  readonly defaultTlsMode?: TlsMode | undefined;
}

/** Returns the TLS that a cluster should offer to its clients. */
export function clientTlsOf({ spec, defaultTlsMode = "Disabled" }: DeclaredTls): ClientTls {
  const { mode = defaultTlsMode, secretRef, certManager } = spec.tls;
  if (certManager) return { mode, source: "certManager" };
  if (secretRef) return { mode, source: "secretRef" };
  return { mode, source: mode === "Disabled" ? undefined : "generated" };
}

interface TlsStatus {
  readonly epoch?: number | undefined;
  readonly tls?:
    | { readonly mode?: TlsMode | undefined; readonly clients?: { readonly mode?: TlsMode | undefined } | undefined }
    | undefined;
}

/**
 * Returns the mode that clients can rely on, from a PikaCluster's status.
 * The nodes of a cluster that is still starting will have the desired mode from their first connection on.
 */
export function servedModeOf(status: TlsStatus | undefined): TlsMode {
  const starting = status?.epoch === undefined ? status?.tls?.mode : undefined;
  return starting ?? status?.tls?.clients?.mode ?? "Disabled";
}

/** Whether a spec gives the cluster an address outside Kubernetes. The spec may lack its defaults, as `status.acceptedSpec` does. */
export function isExposed(spec: unknown): boolean {
  const { service } = (spec ?? {}) as { readonly service?: { readonly type?: string; readonly announce?: unknown } };
  return service?.announce !== undefined || (service?.type ?? "ClusterIP") !== "ClusterIP";
}
