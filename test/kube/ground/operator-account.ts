/**
 * A service account for running the operator without administrator permissions.
 * It has the RBAC rules that the chart renders for the given values, optionally without some resources.
 * An open watch survives the revocation of its permission, so `cutWatches` can close the operator's watches.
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
  /** The chart's values, keyed by dotted path, such as `rbac.secrets`. */
  readonly values?: Readonly<Record<string, unknown>>;
  /** The resources to remove from the rendered RBAC rules. */
  readonly without?: readonly string[];
}

export interface AccountOptions extends Rights {
  /** The namespace of the service account and the operator's Lease. The default is the watched namespace. */
  readonly home?: OperatorPlace;
}

/** The service account's name. Events and error messages show it as `system:serviceaccount:<namespace>:operator`. */
const ACCOUNT = "operator";
const RBAC = "rbac.authorization.k8s.io/v1";

export class OperatorAccount {
  readonly credentials: Credentials;
  readonly #place: OperatorPlace;
  readonly #home: OperatorPlace;
  /** The API paths of the ClusterRoles and ClusterRoleBindings that `grant` has created. */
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

  /** Renders the chart's roles and bindings with these settings, and applies them in place of the previous ones. */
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

  /** Deletes all Roles and RoleBindings in the watched namespace, and waits until the API server refuses the account. */
  async strip(): Promise<void> {
    const { api } = this.#place;
    for (const plural of ["rolebindings", "roles"]) {
      for (const { metadata } of await this.#place.list(RBAC, plural)) {
        await api.delete(this.#place.path(RBAC, plural, metadata.name));
      }
    }
    await this.untilRefused("pika.io", "pikatables");
  }

  /**
   * Waits until the account may no longer list the resource.
   * The API server authorizes from a cache, which lags behind role changes.
   */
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

  /** Deletes the account's ClusterRoles and ClusterRoleBindings, which would outlive the test's namespaces. */
  async revoke(): Promise<void> {
    for (const path of this.#paths) await this.#place.api.delete(path);
    this.#paths.clear();
  }

  /** Pass this as the operator's `wrapTransport`. It tracks the open watches for `cutWatches`. */
  readonly wrapTransport = (transport: Transport): Transport => ({
    send: (request) => transport.send(request),
    open: async (request) => {
      const stream = await transport.open(request);
      this.#streams.add(stream);
      return stream;
    },
    close: () => transport.close(),
  });

  /** Closes the operator's open watches. The API server checks the permissions again when the operator reopens them. */
  cutWatches(): void {
    for (const stream of this.#streams) stream.close();
    this.#streams.clear();
  }
}
