/**
 * Implements `FoundCluster` on Kubernetes, for the verbs that `kubectl pika` shares with `pika`.
 * Managers and nodes are reached through port-forwards.
 */

import { codeOf, messageOf, OperatingError } from "../../node/base/errors.ts";
import type { Finding } from "../../node/meta/api/findings-api.ts";
import type { Promotion } from "../../node/meta/api/standby-api.ts";
import { readPasswords, type SecretKeyRef } from "../api/v1alpha1/passwords.ts";
import { effectivePasswordRef, PASSWORD_UNKNOWN } from "../api/v1alpha1/table/password-ref.ts";
import type { ClusterDescription, FoundCluster, TableAccess, TableLogin } from "../cli/cluster-finder.ts";
import type { LogSource } from "../cli/logs/log-source.ts";
import { ANY_PASSWORD, type ChosenLogin, chooseLogin, chooseTls } from "../cli/prompt/table-login.ts";
import type { ReportPart } from "../cli/report/report-part.ts";
import { makeFinding } from "../diagnosis/finding.ts";
import { ManagerClient } from "../manager/api/client.ts";
import type { HostAndPort } from "../redis/address.ts";
import { PORTS, secretNames } from "../resources/child-names.ts";
import { ADMIN_KEY } from "../resources/configuration.ts";
import type { ClusterLink } from "./cluster-link.ts";
import {
  type ClusterObject,
  conditionOf,
  connectionSecretOf,
  listClusterFindings,
  type Pod,
  rankPods,
  tableNameOf,
} from "./cluster-objects.ts";
import { CLUSTERS } from "./find-cluster.ts";
import { listScopeWords } from "./kube-scope.ts";
import { readManagerCredential } from "./manager-credential.ts";
import { PodLogs } from "./pod-logs.ts";
import { LOOPBACK } from "./port-relay.ts";
import { requestPromotion } from "./request-promotion.ts";

/** The timeout of a call to a manager. It includes the time to start a port-forward when the client switches managers. */
const MANAGER_TIMEOUT_MS = 8000;

export class KubernetesCluster implements FoundCluster {
  readonly link: ClusterLink;
  readonly #logs: PodLogs;
  readonly #podsByAddress = new Map<string, string>();

  constructor(link: ClusterLink) {
    this.link = link;
    this.#logs = new PodLogs(link.kubectl);
  }

  describe(): ClusterDescription {
    const { name, namespace } = this.link;
    const { scope } = this.link.kubectl;
    const { context } = scope;
    return {
      name,
      program: "kubectl pika",
      place: `${context ? `context ${context}, ` : ""}namespace ${namespace}`,
      flags: [...listScopeWords({ ...scope, namespace }), "--cluster", name],
      namespace,
      findResource: async (table) => {
        const found = (await this.link.listMembers("pikatables")).find((object) => tableNameOf(object) === table);
        return found && { name: found.metadata.name, namespace };
      },
    };
  }

  async connectManagers(): Promise<ManagerClient> {
    const { link } = this;
    const [credential, pods] = await inOrder([readManagerCredential(link), link.listPods("manager")]);
    // Prefer the leading manager, because the other managers would forward each call to it.
    const isLeader = (name: string) => Number(name === link.object.status?.managerLeader);
    const running = rankPods(pods).sort((one, other) => isLeader(other) - isLeader(one));
    const names = [...new Set([...running, ...pods.map(({ metadata }) => metadata.name)])];
    const relays = await Promise.all(names.map((name) => this.#relayTo(name, PORTS.manager)));
    const failures: string[] = [];
    for (const [index, { relay }] of relays.slice(0, running.length).entries()) {
      try {
        await relay.open();
      } catch (error) {
        if (codeOf(error) === "Forbidden" || codeOf(error) === "Stopped") throw error;
        failures.push(messageOf(error));
        continue;
      }
      const managers = [...relays.slice(index), ...relays.slice(0, index)].map(
        ({ port }) => `https://${LOOPBACK}:${port}`,
      );
      const options = { managers, ...credential, timeoutMs: MANAGER_TIMEOUT_MS };
      return new ManagerClient({ ...options, caller: "cli", refusesOldCluster: true }, link.clock);
    }
    const why = failures.length > 0 ? failures.join("; ") : "none of their pods is running";
    throw new OperatingError("ManagerUnavailable", `no manager of ${link.name} can be reached: ${why}`);
  }

  async listFindings(): Promise<readonly Finding[]> {
    const { link } = this;
    try {
      // Read the PikaCluster again, because the console asks for hours after `link.object` was read.
      const [object, pods] = await inOrder([link.kubectl.get<ClusterObject>(CLUSTERS, link.name), link.listPods()]);
      return listClusterFindings(object, pods);
    } catch (error) {
      if (!(error instanceof OperatingError)) throw error;
      const text = `the PikaCluster and its pods cannot be checked: ${error.message}`;
      return [makeFinding("PodNotReady", { title: "The pods cannot be checked", text })];
    }
  }

  /**
   * Resolves a login to its table, its user name and the Secret with its password.
   * @throws OperatingError `NoSuchTable`, `NoSuchUser`, or `SecretNotFound` if no Secret has the table's password.
   */
  async chooseLogin(login: TableLogin): Promise<ChosenLogin> {
    return (await this.#findLogin(login)).chosen;
  }

  /** Like `chooseLogin`, but also returns the name of the login's connection Secret. The administrator gets the table's. */
  async #findLogin(login: TableLogin): Promise<{ chosen: ChosenLogin; connectionSecret: string | undefined }> {
    const { link } = this;
    const objects = await link.listMembers("pikatables");
    const tables = objects.map((object) => ({
      ...object.spec,
      name: tableNameOf(object),
      passwordSecretRef: effectivePasswordRef(object),
    }));
    const adminRef = link.object.spec.auth?.adminSecretRef ?? { name: secretNames.admin(link.name), key: ADMIN_KEY };
    const { table, user, ref } = chooseLogin(login, { tables, adminRef });
    const found = objects.find((object) => tableNameOf(object) === table);
    if (ref === undefined && found && conditionOf(found, PASSWORD_UNKNOWN)) {
      const remedy = `set spec.passwordSecretRef in PikaTable ${found.metadata.name}, or pass --admin`;
      throw new OperatingError(
        "SecretNotFound",
        `no Secret is known to have the password of table ${table}: ${remedy}`,
      );
    }
    return { chosen: { table, user, ref }, connectionSecret: found && connectionSecretOf(found, login.user) };
  }

  async openTable(login: TableLogin): Promise<TableAccess> {
    const { link } = this;
    const [{ chosen, connectionSecret }, pods] = await inOrder([this.#findLogin(login), link.listPods("node")]);
    const { table, user, ref } = chosen;
    const [password, tls] = await inOrder([this.#readPassword(ref), this.#chooseTls(login, connectionSecret)]);
    const { entry, route } = await this.#relayToNodes(pods);
    // An import finds its saved progress by this label, so the label must be the same in every run.
    // It therefore omits the local port of the port-forward.
    const label = `table ${table} of ${link.name} (${this.describe().place})`;
    return {
      table,
      address: { ...entry, ...tls, side: login.side, label, user, password, database: undefined, route },
    };
  }

  async listLogs(): Promise<readonly LogSource[]> {
    return this.#logs.list(await this.link.listPods());
  }

  async listReportParts(): Promise<readonly ReportPart[]> {
    return await (await import("./report-parts.ts")).listReportParts(this.link);
  }

  requestPromotion(table: string, promotion: Promotion): Promise<void> {
    return requestPromotion(this.link, table, promotion);
  }

  /** Replaces the local addresses of port-forwards in a message with the names of their pods. */
  namePods(text: string): string {
    return text.replaceAll(
      /(?:https?:\/\/)?(127\.0\.0\.1:\d+)/g,
      (whole, address) => this.#podsByAddress.get(address) ?? whole,
    );
  }

  async #relayTo(pod: string, podPort: number) {
    const relayed = await this.link.relay({ listPods: async () => [pod], port: podPort });
    this.#podsByAddress.set(`${LOOPBACK}:${relayed.port}`, pod);
    return relayed;
  }

  /**
   * Opens loopback ports that forward to the client port of the node pods. It returns:
   * - `entry`: a local address that leads to any ready node.
   * - `route`: a function that maps the address in a MOVED reply to the local address for that node.
   * The port-forward to a particular node starts only when it is first used.
   */
  async #relayToNodes(pods: readonly Pod[]) {
    let known: readonly Pod[] | undefined = pods;
    const listPods = async (): Promise<string[]> => {
      const listed = known ?? (await this.link.listPods("node"));
      known = undefined;
      const running = rankPods(listed);
      if (running.length > 0) return running;
      throw new OperatingError("NoPod", `no node of ${this.link.name} is running: \`pika status\` says why`);
    };
    const { relay, port } = await this.link.relay({ listPods, port: PORTS.client });
    await relay.open();
    this.#podsByAddress.set(`${LOOPBACK}:${port}`, `a node of ${this.link.name}`);
    const ports = new Map<string | undefined, number>();
    for (const { metadata, status } of pods) {
      const own = (await this.#relayTo(metadata.name, PORTS.client)).port;
      ports.set(metadata.name, own).set(status?.podIP, own);
    }
    const route = ({ host }: HostAndPort): HostAndPort => ({
      host: LOOPBACK,
      port: ports.get(host) ?? ports.get(host.split(".")[0]) ?? port,
    });
    return { entry: { host: LOOPBACK, port }, route };
  }

  async #readPassword(ref: SecretKeyRef | undefined): Promise<string> {
    if (ref === undefined) return ANY_PASSWORD;
    const values = await this.link.readSecret(ref.name);
    const { passwords, fault } = readPasswords(ref, () => values);
    if (fault) throw new OperatingError(fault.reason, `the password cannot be read: ${fault.message}`);
    return passwords[0];
  }

  /** The nodes' certificate is in one Secret with their key, which few may read. Other users do without that Secret. */
  async #chooseTls(login: TableLogin, connectionSecret: string | undefined): Promise<ReturnType<typeof chooseTls>> {
    const { link } = this;
    const { mode = "Disabled", requiresCertificate = false } = link.object.status?.tls?.clients ?? {};
    if (mode === "Disabled") return chooseTls(login, undefined);
    try {
      const values = await link.readOwnSecret(secretNames.clients(link.name));
      return chooseTls(login, { cert: values["tls.crt"] ?? "", ca: values["ca.crt"] ?? "", requiresCertificate });
    } catch (error) {
      if (codeOf(error) !== "Forbidden") throw error;
      // A port-forward is encrypted up to the pod's machine anyway.
      if (mode === "Preferred") return chooseTls(login, undefined);
      const entries = connectionSecret ? await link.readSecret(connectionSecret) : undefined;
      const [ca, host] = [entries?.["ca.crt"], entries?.host];
      if (!ca || !host) throw error;
      // Verify the nodes as an application does: trust the CA instead of their certificate, and expect the Service's name.
      return { ...chooseTls(login, { cert: ca, ca: "", requiresCertificate }), tlsServerName: host };
    }
  }
}

/**
 * Like Promise.all, but if several promises fail, it throws the error of the first in the list instead of the fastest.
 * A user who lacks several permissions then gets the same error on every run.
 */
async function inOrder<const T extends readonly Promise<unknown>[]>(promises: T) {
  for (const result of await Promise.allSettled(promises)) if (result.status === "rejected") throw result.reason;
  return await Promise.all(promises);
}
