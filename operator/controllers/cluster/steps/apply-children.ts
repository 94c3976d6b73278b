/** Issues the certificates that are due, and applies their Secrets and the planned children. */

import { keyOf, objectKey } from "../../../kube/core/api-object.ts";
import { SECRETS } from "../../../kube/secret-reader.ts";
import { clientsCa } from "../../../resources/certificates.ts";
import { secretNames } from "../../../resources/child-names.ts";
import { inheritedOf } from "../../../resources/inherited-metadata.ts";
import { storeOf } from "../../caches.ts";
import { applyInOrder, OWNER_GONE, ownerOf } from "../../child-applier.ts";
import type { StepResult } from "../../step-runner.ts";
import { makeCertificates } from "../../tls/certificate-maker.ts";
import type { CertificatePlan } from "../../tls/core/plan-certificates.ts";
import { recordEvent } from "../cluster-events.ts";
import type { PlannedCluster } from "../context.ts";
import { readUncached } from "../presence.ts";

/** Applies the certificates and the planned child objects. Returns OWNER_GONE if the PikaCluster turns out to be deleted. */
export async function applyChildren(context: PlannedCluster): Promise<StepResult> {
  const { runtime, caches, settings, live, observation, plan, signal } = context;
  const ownerExists = async (): Promise<boolean> => (await readUncached(live, runtime, signal)) !== undefined;
  // A child may be missing because the PikaCluster was just deleted, which the cache may not show yet.
  // So before recreating a child, ask the API server whether the PikaCluster still exists.
  // Ask before writing certificates too. Their Secrets may be garbage-collected first, and `isAnyMissing` does not cover them.
  const hasCertificateWork = [plan.certificates, plan.generated].some((one) => one?.ca || one?.steps.length);
  const isAnyMissing = plan.children.some(({ resource, object }) => !storeOf(caches, resource).byKey(keyOf(object)));
  if ((hasCertificateWork || isAnyMissing) && !(await ownerExists())) return OWNER_GONE;

  const { namespace = "", name = "" } = live.metadata;
  const { certificates, certificateSecrets: secrets, nowMs, spec } = observation;
  const call = { writer: runtime.children, caches, owner: ownerOf(live), inherited: inheritedOf(spec), signal };
  const place = { namespace, name, clusterDomain: settings.clusterDomain };
  const issuer = { ...call, place, observation: certificates, secrets, nowMs, store: storeOf(caches, SECRETS) };
  const issued = plan.certificates ? await makeCertificates(plan.certificates, issuer) : [];
  const generated = observation.clientTls?.generated;
  if (plan.generated && generated) {
    const forClients = { ca: clientsCa(name, spec.deletionPolicy), names: plan.generated.names };
    const seen = { observation: generated.facts, secrets: generated.secrets };
    issued.push(...(await makeCertificates(plan.generated, { ...issuer, ...forClients, ...seen })));
  }
  const { blocker, written } = await applyInOrder([...issued, ...plan.children], { ...call, ownerExists });
  if (blocker === OWNER_GONE) return blocker;
  for (const each of [plan.certificates, plan.generated]) reportRenewals(context, each, written);
  context.areChildrenApplied = blocker === undefined;
  return blocker;
}

/** Records one event for the certificates that were renewed. The first certificates of a cluster get no event. */
function reportRenewals(context: PlannedCluster, plan: CertificatePlan | undefined, written: readonly string[]): void {
  const { namespace = "", name = "" } = context.live.metadata;
  const renewed = (plan?.steps ?? [])
    .filter(({ version, issuer }) => version !== undefined && issuer !== undefined)
    .filter(({ role }) => written.includes(`Secret ${objectKey(namespace, secretNames.certificate(name, role))}`));
  const [first] = renewed;
  if (!first) return;
  const roles = renewed.map(({ role }) => (role === "generated" ? "clients" : role)).join(", ");
  const message = `issued certificates for ${roles}, valid until ${new Date(first.notAfterMs).toISOString()}: ${first.why}`;
  recordEvent(context, { type: "Normal", reason: "CertificatesRenewed", action: "Reconcile", message });
}
