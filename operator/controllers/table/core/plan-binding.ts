/** Plans the contents of the `connectionSecret` of a PikaTable and of each of its users. Pure. */

import { loginOf } from "../../../../node/meta/tables/table-users.ts";
import { servedModeOf } from "../../../api/v1alpha1/cluster/client-tls.ts";
import { readAcceptedSpec } from "../../../api/v1alpha1/cluster/stored-spec.ts";
import { previousKeyOf, type SecretKeyRef } from "../../../api/v1alpha1/passwords.ts";
import { bindingEntries } from "../../../api/v1alpha1/table/binding.ts";
import { generatedPasswordRef, isGeneratedSecretName } from "../../../api/v1alpha1/table/password-ref.ts";
import type { KubeObject } from "../../../kube/core/api-object.ts";
import { bindingSecret, type SecretTexts } from "../../../resources/certificates.ts";
import { labelsOf, listOwnSecrets, PORTS, secretNames } from "../../../resources/child-names.ts";
import type { PlannedChild } from "../../../resources/cluster-blueprint.ts";
import type { ClusterSpec } from "../../core/cluster-observation.ts";
import { type Blocker, fail } from "../../core/task.ts";
import { connectionSecretOf } from "./plan-password.ts";
import type { TablePlan } from "./plan-table.ts";
import { passwordRefOf, type TableObservation, tableNameOf } from "./table-observation.ts";

/** The table's own login, or a user's. */
export interface Login {
  /** Undefined for the table's own login. */
  readonly user: string | undefined;
  readonly login: string;
  /** Where the password is. Undefined if no Secret has it. */
  readonly ref: SecretKeyRef | undefined;
  /**
   * The passwords to put in a Secret, the current one first. Undefined until the managers have stored them, so that
   * applications do not get a password that the cluster does not know yet.
   */
  readonly passwords: readonly string[] | undefined;
  /** Whether some node has not applied the passwords yet. */
  readonly isSpreading: boolean;
}

export interface Binding extends Login {
  /** The name of the Secret. */
  readonly name: string;
  /** The spec field that names the Secret, for messages. */
  readonly field: string;
  /** Why the Secret must not be written. */
  readonly fault: Blocker | undefined;
}

/** Lists the table's login, and then the users' in the order of the spec. */
export function listLogins(observation: TableObservation, plan: TablePlan): Login[] {
  const table = tableNameOf(observation.live);
  const isSpreading = (plan.known?.behind?.length ?? 0) > 0;
  const own = {
    user: undefined,
    login: table,
    ref: passwordRefOf(observation),
    passwords: plan.users?.storedTablePasswords,
  };
  const ofUsers = (observation.spec.users ?? []).map(({ name, passwordSecretRef }) => ({
    user: name,
    login: loginOf(table, name),
    ref: passwordSecretRef,
    passwords: plan.users?.storedPasswords.get(name),
  }));
  return [own, ...ofUsers].map((login) => ({ ...login, isSpreading }));
}

/** Lists the desired connection Secrets, in the order of `listLogins`. */
export function listBindings(observation: TableObservation, plan: TablePlan): Binding[] {
  const { users = [] } = observation.spec;
  const placeOf = ({ user }: Login) => {
    if (user === undefined) return { name: connectionSecretOf(observation), field: "spec.connectionSecret" };
    const index = users.findIndex(({ name }) => name === user);
    return { name: users[index]?.connectionSecret ?? "", field: `spec.users[${index}].connectionSecret` };
  };
  const wanted = listLogins(observation, plan)
    .map((login) => ({ ...login, ...placeOf(login) }))
    .filter(({ name }) => name !== "");
  if (wanted.length === 0) return [];
  const findLeak = guardOf(observation);
  return wanted.map((binding) => {
    const { name, field, ref } = binding;
    const first = wanted.find((other) => other.name === name)?.field;
    const fault =
      first === field
        ? (findNameFault(observation, name) ?? (ref && findLeak(ref)))
        : `${first} has the name ${name}, too; take another name`;
    return { ...binding, fault: fault === undefined ? undefined : fail("InvalidSpec", `${field}: ${fault}`) };
  });
}

/** A connection Secret must not take the place of one of the cluster's Secrets, or of a generated password. */
function findNameFault({ spec }: TableObservation, name: string): string | undefined {
  if (isGeneratedSecretName(name)) return `${name} is reserved for a generated password; take another name`;
  const isOfCluster = listOwnSecrets(spec.clusterRef.name).includes(name);
  return isOfCluster ? `${name} is a Secret of the cluster; take another name` : undefined;
}

/**
 * Returns a function that says why a password must not be copied into another Secret: it is one of the cluster's own credentials,
 * or another table's generated password. Otherwise a user who may edit one PikaTable could gain access to all tables.
 */
export function guardOf({
  live,
  spec,
  cluster,
  foreignBindings,
}: TableObservation): (ref: SecretKeyRef) => string | undefined {
  const own = listOwnSecrets(spec.clusterRef.name);
  // Collect the cluster's Secret names from its raw spec, so that they are found even if the spec is invalid.
  // Also read the last accepted spec, whose Secrets stay in use after a refused edit.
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
  const generated = generatedPasswordRef({ metadata: live.metadata, spec }).name;
  const isForeign = ({ name }: SecretKeyRef) =>
    (isGeneratedSecretName(name) && name !== generated) || foreignBindings?.has(name);
  return (ref) => {
    if (isForeign(ref))
      return `it would give away another table's generated password, from Secret ${ref.name}; copy that password into a Secret of its own`;
    if (!([...own, ...named].includes(ref.name) || isAdmin(ref))) return undefined;
    return `it would give away a value of the cluster's Secret ${ref.name}; use a password of its own`;
  };
}

/**
 * Returns the name of the Secret with the certificate that nodes present to clients.
 * Returns undefined unless every node serves TLS.
 */
export function servedCertificateOf({ spec, cluster }: TableObservation): string | undefined {
  return servedModeOf(cluster?.status) === "Disabled" ? undefined : secretNames.clients(spec.clusterRef.name);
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
  /** The `ca.crt` of the certificate that nodes present to clients. Undefined without TLS. */
  readonly ca: string | undefined;
  /** What the connection Secret holds now, if it exists. */
  readonly before?: SecretTexts | undefined;
}

export function planBinding(observation: TableObservation, binding: Binding, facts: BindingFacts): PlannedChild {
  const place = { namespace: observation.live.metadata.namespace ?? "", name: observation.spec.clusterRef.name };
  return bindingSecret(place, binding.name, entriesOf(observation, binding, facts));
}

/** Returns the keys and values with which an application connects as `login`. */
export function entriesOf(observation: TableObservation, login: Login, { ca, before }: BindingFacts): SecretTexts {
  const { live, spec, cluster, clusterDomain } = observation;
  const { namespace = "" } = live.metadata;
  const { clusterRef } = spec;
  const certified = ca === undefined ? undefined : cluster?.status?.tls?.clients?.host;
  return bindingEntries({
    host: certified ?? `${clusterRef.name}.${namespace}.svc.${clusterDomain}`,
    port: PORTS.client,
    table: login.login,
    password: choosePassword(login, before),
    tls: ca === undefined ? undefined : { ca, acceptsPlain: servedModeOf(cluster?.status) === "Preferred" },
    omitsSsl: spec.connectionSecretOmitsSsl,
  });
}

/**
 * Chooses the password for the connection Secret. During a rotation, the Secret keeps the previous password until all nodes have
 * the new one. A revoked password is replaced at once.
 */
function choosePassword({ login, passwords = [], isSpreading }: Login, before: SecretTexts | undefined): string {
  const [current = "", previous] = passwords;
  if (!isSpreading || previous === undefined) return current;
  return before?.username === login && before.password === previous ? previous : current;
}

/**
 * Returns `login` with the password that its Secret already has, for when the operator knows no password of that login.
 * Returns undefined if the Secret has no password, or that of another login.
 */
export function withKeptPassword<L extends Login>(login: L, { username, password }: SecretTexts): L | undefined {
  return username === login.login && password !== undefined ? { ...login, passwords: [password] } : undefined;
}
