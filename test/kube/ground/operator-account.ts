/**
 * A service account with the rights that the chart gives for some values, or fewer: for operators that are not
 * administrators. Watches of the API server outlive the rights that they were opened with, so they can be cut.
 */

import type { ApiEndpoint, Credentials } from "../../../operator/kube/credentials.ts";
import type { ApiStream, Transport } from "../../../operator/kube/transport.ts";
import { readObjects, render } from "../../chart/helm.ts";
import { waitFor } from "../../support/wait-for.ts";
import type { OperatorPlace } from "./operator-ground.ts";

interface Rule {
  readonly apiGroups: readonly string[];
  readonly resources: readonly string[];
  readonly verbs: readonly string[];
  readonly resourceNames?: readonly string[];
}

export interface Rights {
  /** Of the chart, by their paths. */
  readonly values?: Readonly<Record<string, unknown>>;
  /** Resources of which it gets no right. */
  readonly without?: readonly string[];
}

export interface AccountOptions extends Rights {
  /** Where the account and the operator's Lease are; absent: in the namespace that it watches. */
  readonly home?: OperatorPlace;
}

/** Its own name in Events and messages: `system:serviceaccount:<namespace>:operator`. */
const ACCOUNT = "operator";
const RBAC = "rbac.authorization.k8s.io/v1";

export class OperatorAccount {
  readonly credentials: Credentials;
  readonly #place: OperatorPlace;
  readonly #home: OperatorPlace;
  /** Of what belongs to no namespace. */
  readonly #paths = new Set<string>();
  readonly #streams = new Set<ApiStream>();

  private constructor(place: OperatorPlace, home: OperatorPlace, credentials: Credentials) {
    this.#place = place;
    this.#home = home;
    this.credentials = credentials;
  }

  static async create(place: OperatorPlace, options: AccountOptions = {}): Promise<OperatorAccount> {
    const { home = place, ...rights } = options;
    const accounts = home.path("v1", "serviceaccounts");
    await place.api.post(accounts, { apiVersion: "v1", kind: "ServiceAccount", metadata: { name: ACCOUNT } });
    const request = { apiVersion: "authentication.k8s.io/v1", kind: "TokenRequest", spec: {} };
    const answer = await place.api.post(`${accounts}/${ACCOUNT}/token`, request);
    const { token } = (answer as { readonly status: { readonly token: string } }).status;
    const endpoint = await place.administrator().current();
    const own: ApiEndpoint = {
      ...endpoint,
      certificate: undefined,
      key: undefined,
      headers: { authorization: `Bearer ${token}` },
    };
    const credentials = { current: async () => own, refuse: () => {} };
    const account = new OperatorAccount(place, home, credentials);
    await account.grant(rights);
    return account;
  }

  /** Gives it these rights and no others. */
  async grant({ values: given = {}, without = [] }: Rights = {}): Promise<void> {
    const { namespace, api } = this.#place;
    const home = this.#home.namespace;
    const values = {
      "crds.install": false,
      "rbac.aggregateRoles": false,
      "serviceAccount.create": false,
      "serviceAccount.name": ACCOUNT,
      watchNamespaces: [namespace],
      ...given,
    };
    const objects = readObjects(render(values, { flags: ["--namespace", home] }));
    for (const object of objects.filter(({ kind }) => /^(Cluster)?Role(Binding)?$/.test(kind))) {
      const rules = (object.rules as readonly Rule[] | undefined)?.map((rule) => ({
        ...rule,
        resources: rule.resources.filter((resource) => !without.includes(resource)),
      }));
      const left = rules && { rules: rules.filter(({ resources }) => resources.length > 0) };
      const place = object.metadata.namespace === namespace ? this.#place : this.#home;
      const plural = `${object.kind.toLowerCase()}s`;
      const isOfAll = object.metadata.namespace === undefined;
      const path = isOfAll
        ? `/apis/${RBAC}/${plural}/${object.metadata.name}`
        : place.path(RBAC, plural, object.metadata.name);
      if (isOfAll) this.#paths.add(path);
      await api.apply(path, { ...object, ...left });
    }
  }

  /** Revokes all its rights in the namespace that it watches, and waits until the API server knows. */
  async strip(): Promise<void> {
    const { api } = this.#place;
    for (const plural of ["rolebindings", "roles"]) {
      for (const { metadata } of await this.#place.list(RBAC, plural)) {
        await api.delete(this.#place.path(RBAC, plural, metadata.name));
      }
    }
    await this.untilRefused("pika.io", "pikatables");
  }

  /** Waits until it may not list the resource. The API server authorizes from a cache, which follows the roles later. */
  async untilRefused(group: string, resource: string): Promise<void> {
    const { namespace, api } = this.#place;
    const user = `system:serviceaccount:${this.#home.namespace}:${ACCOUNT}`;
    const resourceAttributes = { verb: "list", group, resource, namespace };
    const review = { apiVersion: "authorization.k8s.io/v1", kind: "SubjectAccessReview" };
    const isRefused = async () => {
      const asked = { ...review, spec: { user, resourceAttributes } };
      const answer = await api.post("/apis/authorization.k8s.io/v1/subjectaccessreviews", asked);
      return !(answer as { readonly status: { readonly allowed: boolean } }).status.allowed;
    };
    await waitFor(isRefused, { what: "the API server to refuse the operator" });
  }

  /** Deletes what does not go with its namespaces. */
  async revoke(): Promise<void> {
    for (const path of this.#paths) await this.#place.api.delete(path);
    this.#paths.clear();
  }

  /** For the operator's `wrapTransport`: its watches can be cut. */
  readonly wrapTransport = (transport: Transport): Transport => ({
    send: (request) => transport.send(request),
    open: async (request) => {
      const stream = await transport.open(request);
      this.#streams.add(stream);
      return stream;
    },
    close: () => transport.close(),
  });

  /** Ends the watches that are open: who watches again needs the right to it. */
  cutWatches(): void {
    for (const stream of this.#streams) stream.close();
    this.#streams.clear();
  }
}
