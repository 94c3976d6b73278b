/**
 * The Kubernetes on which a test or the demo runs the product.
 * If KUBECONFIG is set, that external cluster is used, with the images in PIKA_IMAGE and PIKA_ETCD_IMAGE.
 * Otherwise, a new test cluster is started. kubectl and Helm come from the test tools or the PATH.
 *
 * On an external cluster, everything is created in uniquely named namespaces, which `stop` deletes. Only the CRDs remain.
 */

import { execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { CHART } from "../../chart/helm.ts";
import { Cluster } from "../cluster/cluster.ts";
import type { ReleasedImage } from "../images/images.ts";
import { IMAGES } from "../images/layout.ts";
import { programPath } from "../tool-cache.ts";

/** The base name of the operator's namespace. */
export const SYSTEM = "pika-system";
const RELEASE = "pika-operator";

/** A stage that runs on its own test cluster, so that tests can inject faults. */
export type OwnStage = Stage & { readonly cluster: Cluster };

export class Stage {
  readonly kubeconfig: string;
  readonly images: { readonly program: string; readonly etcd: string };
  /** The test cluster, or undefined if the stage uses the Kubernetes in KUBECONFIG. */
  readonly cluster: Cluster | undefined;
  /** The random suffix of namespace names on the Kubernetes in KUBECONFIG. */
  readonly #suffix = randomBytes(3).toString("hex");
  /** The namespaces that `openFor` created on the Kubernetes in KUBECONFIG, for `stop` to delete. The operator's comes last. */
  #toClear: readonly string[] = [];

  private constructor(kubeconfig: string, images: Stage["images"], cluster?: Cluster) {
    this.kubeconfig = kubeconfig;
    this.images = images;
    this.cluster = cluster;
  }

  /** Starts a test cluster even if KUBECONFIG is set. Use it for tests that inject node faults. */
  static async openOwn(releasedImage?: ReleasedImage, more: readonly "python"[] = []): Promise<OwnStage> {
    const cluster = new Cluster({ images: ["program", "etcd", ...more], releasedImage });
    try {
      await cluster.start();
    } catch (error) {
      await cluster.stop();
      throw error;
    }
    return new Stage(cluster.kubeconfig, IMAGES, cluster) as OwnStage;
  }

  /** Starts a test cluster and installs this checkout's operator in it. */
  static async openInstalled(values: readonly string[] = []): Promise<OwnStage> {
    const stage = await Stage.openOwn();
    try {
      await stage.createNamespace(SYSTEM);
      // Run a single replica, so that tests can take the only operator pod as the active one.
      await stage.install(SYSTEM, ["replicas=1", ...values]);
      return stage;
    } catch (error) {
      await stage.stop();
      throw error;
    }
  }

  /**
   * Opens a stage, and creates the test's namespaces and the operator's namespace.
   * The test must then install the operator itself.
   * @param names the base names of the test's namespaces. `namespaceOf` returns their real names.
   */
  static async openFor(names: readonly string[]): Promise<Stage> {
    const stage = await Stage.open();
    try {
      const all = [...names, SYSTEM].map((name) => stage.namespaceOf(name));
      if (!stage.cluster) stage.#toClear = all;
      for (const name of all) await stage.createNamespace(name);
      return stage;
    } catch (error) {
      await stage.stop();
      throw error;
    }
  }

  static async open(): Promise<Stage> {
    const { KUBECONFIG, PIKA_IMAGE, PIKA_ETCD_IMAGE } = process.env;
    if (!KUBECONFIG) return Stage.openOwn();
    return new Stage(KUBECONFIG, { program: PIKA_IMAGE ?? IMAGES.program, etcd: PIKA_ETCD_IMAGE ?? IMAGES.etcd });
  }

  /** Returns the real name of a namespace. On the Kubernetes in KUBECONFIG, the name has a random suffix. */
  namespaceOf(name: string): string {
    return this.cluster ? name : `${name}-${this.#suffix}`;
  }

  /** Reads an object or a list by its API path. */
  async get<T>(path: string): Promise<T> {
    if (this.cluster) return await this.cluster.api.get<T>(path);
    return JSON.parse(await this.kubectl(["get", "--raw", path])) as T;
  }

  kubectl(args: readonly string[], input?: string): Promise<string> {
    return this.#run("kubectl", args, input);
  }

  helm(args: readonly string[]): Promise<string> {
    return this.#run("helm", args);
  }

  /**
   * Installs this checkout's operator chart, and waits until the operator is ready.
   * @param values additional chart values, in the format of `--set`.
   * @param more additional flags for `helm install`.
   */
  async install(namespace: string, values: readonly string[] = [], more: readonly string[] = []): Promise<void> {
    const [, repository = "", tag = ""] = /^(.*):([^:/]+)$/.exec(this.images.program) ?? [];
    const all = [`image.repository=${repository}`, `image.tag=${tag}`, `etcdImage=${this.images.etcd}`, ...values];
    const flags = ["-n", namespace, "--wait", "--timeout", "180s", "--set", all.join(","), ...more];
    await this.helm(["install", RELEASE, CHART, ...flags]);
  }

  /**
   * Installs the operator after `openFor`. On the Kubernetes in KUBECONFIG, it watches only the test's namespaces and reuses
   * existing CRDs, so that it can coexist with other operators.
   */
  async installFor(values: readonly string[] = ["replicas=1"]): Promise<void> {
    const system = this.namespaceOf(SYSTEM);
    if (this.cluster) return await this.install(system, values);
    const watched = this.#toClear.filter((name) => name !== system);
    const own = [`watchNamespaces={${watched.join(",")}}`, "rbac.aggregateRoles=false"];
    const isThere = (await this.kubectl(["get", "crd", "-o", "name"])).includes("pikaclusters.pika.io");
    await this.install(system, [...own, ...(isThere ? ["crds.install=false"] : []), ...values]);
  }

  async createNamespace(name: string): Promise<void> {
    const labels = { "pod-security.kubernetes.io/enforce": "restricted" };
    const manifest = { apiVersion: "v1", kind: "Namespace", metadata: { name, labels } };
    await this.kubectl(["apply", "-f", "-"], JSON.stringify(manifest));
  }

  async stop(): Promise<void> {
    await this.cluster?.stop();
    const system = this.namespaceOf(SYSTEM);
    // Uninstall the operator last, because it must remove the finalizers of the custom resources in the other namespaces.
    for (const name of this.#toClear) {
      if (name === system) await this.helm(["uninstall", RELEASE, "-n", name, "--ignore-not-found", "--wait"]);
      else await this.removeNamespace(name);
    }
    if (this.#toClear.length > 0) await this.removeNamespace(system);
  }

  /** Deletes a namespace and its contents. Succeeds if the namespace is already gone. */
  async removeNamespace(name: string): Promise<void> {
    const hasRights = !this.cluster && name !== this.namespaceOf(SYSTEM);
    // Delete the custom resources first. A namespace-scoped operator loses its Role as soon as the namespace is being deleted.
    const first = ["-n", name, "delete", "pikacluster,pikatable", "--all", "--timeout=60s"];
    if (hasRights) await this.kubectl(first).catch(() => undefined);
    await this.kubectl(["delete", "namespace", name, "--ignore-not-found", "--timeout=300s"]);
  }

  #run(name: "kubectl" | "helm", args: readonly string[], input?: string): Promise<string> {
    const program = programPath(name);
    return new Promise((resolve, reject) => {
      const command = [`--kubeconfig=${this.kubeconfig}`, ...args];
      const child = execFile(program, command, { maxBuffer: 64 << 20 }, (error, stdout, stderr) => {
        if (error) reject(new Error(`${name} ${args.join(" ").slice(0, 200)}: ${stderr || error.message}`));
        else resolve(stdout);
      });
      child.stdin?.on("error", () => undefined);
      child.stdin?.end(input ?? "");
    });
  }
}
