/** What the Secret of a PikaTable's `connectionSecret` shall hold. Pure. */

import { bindingEntries } from "../../api/v1alpha1/binding.ts";
import { clusterSpec } from "../../api/v1alpha1/pika-cluster.ts";
import { bindingSecret } from "../../resources/certificates.ts";
import { listOwnSecrets, PORTS, secretNames } from "../../resources/child-names.ts";
import type { PlannedChild } from "../../resources/cluster-blueprint.ts";
import { type TableObservation, tableNameOf } from "./table-observation.ts";
import { fail, type Unfinished } from "./task.ts";

/** Who may edit a PikaTable must not get at what opens all tables, nor take a name that the cluster needs. */
export function findBindingFault({ spec, cluster }: TableObservation): Unfinished | undefined {
  const { connectionSecret, clusterRef, passwordSecretRef: ref } = spec;
  if (!connectionSecret) return undefined;
  const own = listOwnSecrets(clusterRef.name);
  if (own.includes(connectionSecret)) {
    return fail(
      "InvalidSpec",
      `spec.connectionSecret: ${connectionSecret} is a Secret of the cluster; take another name`,
    );
  }
  const { auth, etcd, tls, backup } = clusterSpec.safeParse(cluster?.spec).data ?? {};
  const named = [
    etcd?.external?.authSecretRef,
    etcd?.external?.tlsSecretRef,
    tls?.secretRef,
    backup?.credentialsSecretRef,
  ].map((each) => each?.name);
  const admin = auth?.adminSecretRef;
  if (!ref || !([...own, ...named].includes(ref.name) || (ref.name === admin?.name && ref.key === admin.key))) {
    return undefined;
  }
  const message = `spec.connectionSecret: it would give away a value of the cluster's Secret ${ref.name}; give the table a password of its own`;
  return fail("InvalidSpec", message);
}

/** The Secret with the certificate that clients are shown, where every node speaks TLS. */
export function servedCertificateOf({ spec, cluster }: TableObservation): string | undefined {
  const { mode = "Disabled" } = cluster?.status?.tls?.clients ?? {};
  return mode === "Disabled" ? undefined : secretNames.clients(spec.clusterRef.name);
}

/** @param ca what that Secret has as `ca.crt`; undefined where there is no TLS. */
export function planBinding(observation: TableObservation, ca: string | undefined): PlannedChild {
  const { live, spec, cluster, password, clusterDomain } = observation;
  const { namespace = "" } = live.metadata;
  const { clusterRef, passwordSecretRef: ref, connectionSecret = "" } = spec;
  const certified = ca === undefined ? undefined : cluster?.status?.tls?.clients?.host;
  const entries = bindingEntries({
    host: certified ?? `${clusterRef.name}.${namespace}.svc.${clusterDomain}`,
    port: PORTS.client,
    table: tableNameOf(live),
    password: Buffer.from((ref && password?.[ref.key]) ?? "", "base64").toString("utf8"),
    tls: ca === undefined ? undefined : { ca },
  });
  return bindingSecret({ namespace, name: clusterRef.name }, connectionSecret, entries);
}
