/** What the `connectionSecret` of a PikaTable, and that of each of its users, shall hold. Pure. */

import { loginOf } from "../../../../node/meta/tables/table-users.ts";
import { readAcceptedSpec } from "../../../api/v1alpha1/cluster/stored-spec.ts";
import { previousKeyOf, type SecretKeyRef } from "../../../api/v1alpha1/passwords.ts";
import { bindingEntries } from "../../../api/v1alpha1/table/binding.ts";
import type { KubeObject } from "../../../kube/core/api-object.ts";
import { bindingSecret, type SecretTexts } from "../../../resources/certificates.ts";
import { labelsOf, listOwnSecrets, PORTS, secretNames } from "../../../resources/child-names.ts";
import type { PlannedChild } from "../../../resources/cluster-blueprint.ts";
import type { ClusterSpec } from "../../core/cluster-observation.ts";
import { type Blocker, fail } from "../../core/task.ts";
import type { TablePlan } from "./plan-table.ts";
import { type TableObservation, tableNameOf } from "./table-observation.ts";

export interface Binding {
  /** The name of the Secret. */
  readonly name: string;
  /** The field that names it, for messages. */
  readonly field: string;
  /** Undefined for the table's own. */
  readonly user: string | undefined;
  readonly login: string;
  /** The current one first. Undefined until the managers have them: applications must not get a password earlier. */
  readonly passwords: readonly string[] | undefined;
  /** Some node has not applied them yet. */
  readonly isSpreading: boolean;
  /** Why it must not be written. */
  readonly fault: Blocker | undefined;
}

/** The table's first, and then the users' in the order of the spec. */
export function listBindings(observation: TableObservation, plan: TablePlan): Binding[] {
  const { live, spec } = observation;
  const table = tableNameOf(live);
  const isSpreading = (plan.known?.behind?.length ?? 0) > 0;
  const own = {
    name: spec.connectionSecret ?? "",
    field: "spec.connectionSecret",
    user: undefined,
    login: table,
    ref: spec.passwordSecretRef,
    passwords: plan.users?.storedTablePasswords,
  };
  const ofUsers = (spec.users ?? []).map(({ name, connectionSecret = "", passwordSecretRef }, index) => ({
    name: connectionSecret,
    field: `spec.users[${index}].connectionSecret`,
    user: name,
    login: loginOf(table, name),
    ref: passwordSecretRef,
    passwords: plan.users?.storedPasswords.get(name),
  }));
  const wanted = [own, ...ofUsers].filter(({ name }) => name !== "");
  if (wanted.length === 0) return [];
  const findLeak = guardOf(observation);
  return wanted.map(({ ref, ...binding }) => {
    const { name, field } = binding;
    const first = wanted.find((other) => other.name === name)?.field;
    const fault = first === field ? findLeak(name, ref) : `${first} has the name ${name}, too; take another name`;
    return {
      ...binding,
      isSpreading,
      fault: fault === undefined ? undefined : fail("InvalidSpec", `${field}: ${fault}`),
    };
  });
}

/** Who may edit a PikaTable must not get at what opens all tables, nor take a name that the cluster needs. */
function guardOf({
  spec,
  cluster,
}: TableObservation): (name: string, ref: SecretKeyRef | undefined) => string | undefined {
  const own = listOwnSecrets(spec.clusterRef.name);
  // The specs are not parsed, so that a mistake in them hides no Secret. A refused edit leaves the earlier Secret in use.
  const specs = (cluster ? [cluster.spec, readAcceptedSpec(cluster)] : []).map(
    (each) => (each ?? {}) as Partial<ClusterSpec>,
  );
  const named = specs
    .flatMap(({ etcd, tls, backup }) => [
      etcd?.external?.authSecretRef,
      etcd?.external?.tlsSecretRef,
      tls?.secretRef,
      tls?.clientCertificates?.caSecretRef,
      backup?.credentialsSecretRef,
    ])
    .map((each) => each?.name);
  const admins = specs.flatMap(({ auth }) => auth?.adminSecretRef ?? []);
  const isAdmin = ({ name, key }: SecretKeyRef) =>
    admins.some((admin) => name === admin.name && [admin.key, previousKeyOf(admin.key)].includes(key));
  return (name, ref) => {
    if (own.includes(name)) return `${name} is a Secret of the cluster; take another name`;
    if (!ref || !([...own, ...named].includes(ref.name) || isAdmin(ref))) return undefined;
    return `it would give away a value of the cluster's Secret ${ref.name}; use a password of its own`;
  };
}

/** The Secret with the certificate that clients are shown, where every node speaks TLS. */
export function servedCertificateOf({ spec, cluster }: TableObservation): string | undefined {
  const { mode = "Disabled" } = cluster?.status?.tls?.clients ?? {};
  return mode === "Disabled" ? undefined : secretNames.clients(spec.clusterRef.name);
}

/** Whether an earlier PikaTable of the same table left this Secret behind, as `kubectl delete --cascade=orphan` does. */
export function isOrphanOf(
  { metadata, username }: Pick<KubeObject, "metadata"> & { readonly username: string | undefined },
  { spec }: TableObservation,
  { login }: Binding,
): boolean {
  const isOurs = Object.entries(labelsOf(spec.clusterRef.name)).every(
    ([key, value]) => metadata.labels?.[key] === value,
  );
  return isOurs && !metadata.ownerReferences?.length && metadata.deletionTimestamp === undefined && username === login;
}

export interface BindingFacts {
  /** What the served certificate's Secret has as `ca.crt`; undefined where there is no TLS. */
  readonly ca: string | undefined;
  /** What the connection Secret holds now, if it exists. */
  readonly before?: SecretTexts | undefined;
}

export function planBinding(
  observation: TableObservation,
  binding: Binding,
  { ca, before }: BindingFacts,
): PlannedChild {
  const { live, spec, cluster, clusterDomain } = observation;
  const { namespace = "" } = live.metadata;
  const { clusterRef } = spec;
  const certified = ca === undefined ? undefined : cluster?.status?.tls?.clients?.host;
  const entries = bindingEntries({
    host: certified ?? `${clusterRef.name}.${namespace}.svc.${clusterDomain}`,
    port: PORTS.client,
    table: binding.login,
    password: choosePassword(binding, before),
    tls: ca === undefined ? undefined : { ca },
    omitsSsl: spec.connectionSecretOmitsSsl,
  });
  return bindingSecret({ namespace, name: clusterRef.name }, binding.name, entries);
}

/** Until all nodes have the new password, the Secret keeps the one that they all accept. A revoked one is replaced at once. */
function choosePassword({ login, passwords = [], isSpreading }: Binding, before: SecretTexts | undefined): string {
  const [current = "", previous] = passwords;
  if (!isSpreading || previous === undefined) return current;
  return before?.username === login && before.password === previous ? previous : current;
}
