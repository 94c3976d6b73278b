/**
 * Plans the certificate that the operator generates for clients, and its CA (docs/operator.md, "TLS for clients"). Pure.
 * Both follow the rules of the internal certificates in plan-certificates.ts, with a longer wait before a new CA signs.
 */

import { clusterHosts, isCertifiable, toCanonicalName } from "../../../resources/certificates.ts";
import { secretNames } from "../../../resources/child-names.ts";
import { listCertifiedHosts, listServiceHosts } from "../../cluster/core/external-addresses.ts";
import type { ClusterObservation } from "../../core/cluster-observation.ts";
import { joinNames } from "./certificate-facts.ts";
import { type CertificatePlan, planCertificates } from "./plan-certificates.ts";

/** How long connection Secrets carry the next CA before it signs. Most applications read a CA only when they start. */
const CLIENTS_SPREAD_MS = 180 * 86_400_000;

export interface GeneratedPlan extends CertificatePlan {
  /** The subject alternative names of a certificate that is issued now. */
  readonly names: readonly string[];
}

/** Returns undefined if the cluster's certificate for clients is not the generated one. */
export function planGeneratedCertificate(observation: ClusterObservation): GeneratedPlan | undefined {
  const generated = observation.clientTls?.generated;
  if (!generated) return undefined;
  const { facts, place } = generated;
  const external = [...listCertifiedHosts(observation), ...listServiceHosts(observation)];
  const valid = external.filter(isCertifiable).map(toCanonicalName);
  const names = [...new Set([...clusterHosts(place), ...valid])];
  // Only a missing name is a reason to issue. An address that is gone may return, as that of a restarting pod's machine does.
  const [known] = facts.roles;
  const present = (known?.kind === "Known" && known.certificate?.names.split(" ")) || [];
  const isCovered = names.every((name) => present.includes(name));
  const plan = planCertificates({
    ...facts,
    namesOf: () => joinNames(isCovered ? present : names),
    isBundleLoaded: true,
    nowMs: observation.nowMs,
    spreadMs: CLIENTS_SPREAD_MS,
    subject: "the certificate for clients",
  });
  const { result } = plan;
  if (result.kind === "Complete" || result.reason !== "CertificatesInvalid") return { ...plan, names };
  const where = facts.ca.kind === "Known" ? `Secret ${secretNames.clientsCa(place.name)}: ` : "";
  return { ...plan, names, result: { ...result, message: `${where}${result.message}` } };
}
