/**
 * Records on a cluster's claims the settings that only its status would otherwise hold, and reads them back. Pure.
 * A PikaCluster that adopts these claims continues the earlier one, so it must not get the defaults of a new cluster.
 */

import compareVersions from "semver/functions/compare.js";
import parseVersion from "semver/functions/parse.js";
import { clientTlsOf, isExposed, TLS_MODES, type TlsMode } from "../../../api/v1alpha1/cluster/client-tls.ts";
import { CLUSTER_ID, RECORDED_EXPOSURE, RECORDED_TLS_MODE, RECORDED_VERSION } from "../../../resources/child-names.ts";
import type { ClusterBlueprint } from "../../../resources/cluster-blueprint.ts";
import type { Claim, ClusterObservation } from "../../core/cluster-observation.ts";

/** What an adopted cluster had. A field is undefined if it is unknown, or if nothing is adopted. */
export interface AdoptionRecord {
  readonly version?: string | undefined;
  readonly tlsMode?: TlsMode | undefined;
  readonly wasExposed?: boolean | undefined;
}

/** The part of an observation that holds the record. Without `claims`, nothing counts as adopted. */
export type AdoptionFacts = Pick<ClusterObservation, "live"> & Partial<Pick<ClusterObservation, "claims">>;

/**
 * Returns what the adopted cluster had, until this PikaCluster has had a leading manager. From then on, its status counts.
 * If the claims disagree, because the operator stopped between two patches, the newest version and the strictest mode win.
 */
export function readAdoptionRecord({ live, claims = [] }: AdoptionFacts): AdoptionRecord {
  if (live.status?.epoch !== undefined) return {};
  // After an adoption by annotation, the claims are new, and the record comes from the metadata.
  if (live.status?.adopted) return live.status.adopted;
  const valuesOf = (key: string) => claims.flatMap(({ metadata }) => metadata.annotations?.[key] ?? []);
  const versions = valuesOf(RECORDED_VERSION).filter((version) => parseVersion(version) !== null);
  const exposures = valuesOf(RECORDED_EXPOSURE);
  return {
    version: versions.toSorted((a, b) => compareVersions(a, b)).at(-1),
    tlsMode: TLS_MODES.findLast((mode) => valuesOf(RECORDED_TLS_MODE).includes(mode)),
    wasExposed: exposures.length === 0 ? undefined : exposures.includes("true"),
  };
}

export interface RecordChange {
  readonly claim: Claim;
  readonly body: { readonly metadata: object };
}

/** Plans the patches that bring the claims' record up to date. A cluster that has never run has nothing to record. */
export function planAdoptionRecords({ live, claims }: ClusterObservation, blueprint: ClusterBlueprint): RecordChange[] {
  if (live.status?.epoch === undefined) return [];
  const annotations = {
    [RECORDED_VERSION]: blueprint.version,
    [RECORDED_TLS_MODE]: clientTlsOf(blueprint).mode,
    [RECORDED_EXPOSURE]: String(isExposed(blueprint.spec)),
  };
  return claims
    .filter(({ metadata }) => metadata.annotations?.[CLUSTER_ID] === blueprint.clusterId && !metadata.deletionTimestamp)
    .filter(({ metadata }) => Object.entries(annotations).some(([key, value]) => metadata.annotations?.[key] !== value))
    .map((claim) => ({ claim, body: { metadata: { annotations } } }));
}
