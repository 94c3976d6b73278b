/**
 * The test cluster: a whole Kubernetes on this machine, with methods that inject faults.
 * It has a control plane, three nodes in the zones a, b and c, kube-proxy, CoreDNS, volumes and NetworkPolicies.
 * All of them run in one isolated process tree (sealed-tree.ts).
 *
 * The cluster needs root, Linux, containerd, runc, the CNI plugins, nftables and br_netfilter. Its processes die with the process
 * that started it. `stop` removes its cgroups and files, and `removeLeftClusters` does so after a crash.
 * Under cgroup v2 in a container, the tests move the container's processes to the child group `init`.
 *
 * Differences from a real cluster
 * - The pods of all nodes share one bridge and one kube-proxy.
 * - A NetworkPolicy takes up to half a second to apply to a new pod. Named ports and `except` are refused.
 * - The StorageClass `disk` is a directory. The class `sized` is a tmpfs, whose files count against the writing pod's memory limit.
 */

import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import type { Server } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { stringify } from "yaml";
import { delay, SystemClock } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import { trackLogs } from "../../support/runner/process-logs.ts";
import { waitFor } from "../../support/wait-for.ts";
import { Child } from "../control-plane/child.ts";
import { ControlPlane } from "../control-plane/control-plane.ts";
import { KubeApi, type KubeObject } from "../control-plane/kube-api.ts";
import { buildImage, buildReleasedImage, type ReleasedImage } from "../images/images.ts";
import type { IMAGES } from "../images/layout.ts";
import { programPath } from "../tool-cache.ts";
import { processesOf, removeCgroup } from "./cgroups.ts";
import { KubeNode, readPodLogs } from "./kube-node.ts";
import { BRIDGE_FILTER } from "./needs.ts";
import { type NetworkPolicy, type Pod, renderRuleset } from "./network-policies.ts";
import { listenFor, offerAt } from "./relay.ts";
import { endLeftTree, SealedTree, startTimeOf } from "./sealed-tree.ts";
import { type Claim, STORAGE_CLASSES, tendVolumes, type Volume } from "./volumes.ts";
import { WatchedList } from "./watched-list.ts";

const API_ADDRESS = "198.51.101.1";
const DNS_ADDRESS = "198.51.101.2";
const POD_RANGE = "198.51.100.0/24";
const SERVICE_RANGE = "203.0.113.0/24";
const NODES = ["a", "b", "c"].map((zone, index) => ({
  name: `n${index + 1}`,
  zone,
  address: `198.51.101.${11 + index}`,
}));

const FOLDER_PREFIX = "pika-cluster-";
/** Matches the temporary folder of a cluster or control plane, and captures the pid of the process that owns it. */
const LEFT_FOLDER = /^pika-(?:cluster|control-plane)-(\d+)-/;
const READY_TIMEOUT_MS = 120_000;
/**
 * The interval at which volumes are provisioned and NetworkPolicies are enforced.
 * A new pod is unrestricted for about this long.
 */
const TEND_EVERY_MS = 300;

const clock = new SystemClock();

export interface ClusterOptions {
  /** The images to import in addition to the pause image. The image `program` needs `make build` first. */
  readonly images?: readonly Exclude<keyof typeof IMAGES, "pause">[];
  readonly releasedImage?: ReleasedImage | undefined;
}

interface NodeObject extends KubeObject {
  readonly status: {
    readonly conditions?: readonly { readonly type: string; readonly status: string; readonly message?: string }[];
  };
}

/** Creates the watches that the volume provisioner and the NetworkPolicy enforcement read. */
function watchedBy(api: KubeApi) {
  return {
    claims: new WatchedList<Claim>(api, "/api/v1/persistentvolumeclaims"),
    volumes: new WatchedList<Volume>(api, "/api/v1/persistentvolumes"),
    pods: new WatchedList<Pod>(api, "/api/v1/pods"),
    namespaces: new WatchedList<KubeObject>(api, "/api/v1/namespaces"),
    policies: new WatchedList<NetworkPolicy>(api, "/apis/networking.k8s.io/v1/networkpolicies"),
  };
}

export class Cluster {
  readonly #options: ClusterOptions;
  readonly #folder = mkdtempSync(join(tmpdir(), `${FOLDER_PREFIX}${process.pid}-`));
  readonly #tree = new SealedTree();
  #endLogs: (() => void) | undefined;
  readonly #nodes = new Map<string, KubeNode>();
  readonly #cutOff = new Set<string>();
  readonly #children: Child[] = [];
  #plane: ControlPlane | undefined;
  readonly #relays: Server[] = [];
  #api: KubeApi | undefined;
  #watched: ReturnType<typeof watchedBy> | undefined;
  #ruleset = "";
  #isStopping = false;
  #tending: Promise<void> = Promise.resolve();

  constructor(options: ClusterOptions = {}) {
    this.#options = options;
  }

  get kubeconfig(): string {
    return this.plane.kubeconfig;
  }

  /** The cluster's control plane, through which a test can pause the API server or kill etcd. */
  get plane(): ControlPlane {
    if (!this.#plane) throw new Error("the cluster was not started");
    return this.#plane;
  }

  get api(): KubeApi {
    if (!this.#api) throw new Error("the cluster was not started");
    return this.#api;
  }

  /** The cluster's isolated process tree. A command must run in it to reach the IP addresses of pods and Services. */
  get tree(): SealedTree {
    return this.#tree;
  }

  /** Resolves when three nodes are ready. */
  async start(): Promise<void> {
    await this.#tree.start({ log: join(this.#folder, "tree.log") });
    this.#endLogs = trackLogs(() => readPodLogs(this.#tree));
    const note = { pid: this.#tree.pid, startedAt: startTimeOf(this.#tree.pid) };
    writeFileSync(join(this.#folder, "tree.json"), JSON.stringify(note));
    await this.#tree.shell(this.#networkScript());
    await Promise.all([this.#startPlane(), this.#startRuntimes()]);
    this.#api = new KubeApi(this.kubeconfig);
    for (const node of this.#nodes.values()) await node.startKubelet();
    this.#startProxyAndDns();
    for (const storageClass of STORAGE_CLASSES) {
      await this.#api.apply(`/apis/storage.k8s.io/v1/storageclasses/${storageClass.metadata.name}`, storageClass);
    }
    this.#tending = this.#tend();
    await this.nodesReady(NODES.map(({ name }) => name));
  }

  get #cgroup(): string {
    return this.#folder.slice(this.#folder.indexOf(FOLDER_PREFIX));
  }

  #networkScript(): string {
    const addresses = [API_ADDRESS, DNS_ADDRESS, ...NODES.map(({ address }) => address)];
    return [
      "set -e",
      "ip link set lo up",
      ...addresses.map((address) => `ip address add ${address}/32 dev lo`),
      // Without this route, the nodes themselves could not reach a Service's IP address.
      `ip route add ${SERVICE_RANGE} dev lo src ${API_ADDRESS}`,
      "echo 1 > /proc/sys/net/ipv4/ip_forward",
      `echo 1 > ${BRIDGE_FILTER}`,
      `echo nameserver ${DNS_ADDRESS} > /run/resolv.conf`,
      "mount --bind /run/resolv.conf /etc/resolv.conf",
    ].join("\n");
  }

  async #startPlane(): Promise<void> {
    const socket = join(this.#folder, "api.sock");
    const { port, server } = await listenFor(socket);
    this.#relays.push(server);
    this.#run("relay", [process.execPath, join(import.meta.dirname, "relay.ts"), socket, API_ADDRESS, "6443"]);
    const leaves = NODES.map(({ name }) => ({ name, commonName: `system:node:${name}`, organization: "system:nodes" }));
    const enter = (command: readonly string[]): string[] => this.#tree.enter(command);
    const placement = {
      folder: this.#folder,
      enter,
      server: `https://127.0.0.1:${port}`,
      address: API_ADDRESS,
      leaves,
    };
    this.#plane = new ControlPlane({ hasControllers: true, placement });
    await this.#plane.start();
  }

  async #startRuntimes(): Promise<void> {
    const cniFolder = join(this.#folder, "cni");
    mkdirSync(cniFolder);
    writeFileSync(join(cniFolder, "10-bridge.conflist"), JSON.stringify(bridgeNetwork()));
    const archives = (["pause", ...(this.#options.images ?? [])] as const).map((key) => buildImage(key, this.#folder));
    if (this.#options.releasedImage) archives.push(buildReleasedImage(this.#options.releasedImage, this.#folder));
    await Promise.all(
      NODES.map(async ({ name, zone, address }) => {
        const folder = join(this.#folder, name);
        mkdirSync(folder);
        const plane = (): string => this.plane.folder;
        const place = { folder, cniFolder, cgroupRoot: this.#cgroup, dnsAddress: DNS_ADDRESS };
        const node = new KubeNode({ name, zone, address, ...place, credentials: plane }, this.#tree);
        this.#nodes.set(name, node);
        await node.startRuntime();
        for (const archive of archives) await node.importImage(archive);
      }),
    );
  }

  #startProxyAndDns(): void {
    const kubeconfig = join(this.plane.folder, "local.kubeconfig");
    const proxy = {
      apiVersion: "kubeproxy.config.k8s.io/v1alpha1",
      kind: "KubeProxyConfiguration",
      clientConnection: { kubeconfig },
      mode: "nftables",
      hostnameOverride: "n1",
      clusterCIDR: POD_RANGE,
      // The three nodes share one network namespace, so a single kube-proxy serves the node ports of all of them.
      nodePortAddresses: NODES.map(({ address }) => `${address}/32`),
      conntrack: { maxPerCore: 0, tcpEstablishedTimeout: "0s", tcpCloseWaitTimeout: "0s" },
    };
    writeFileSync(join(this.#folder, "proxy.yaml"), stringify(proxy));
    this.#run("kube-proxy", [programPath("kube-proxy"), `--config=${join(this.#folder, "proxy.yaml")}`]);
    const zone = `kubernetes cluster.local {\n kubeconfig ${kubeconfig}\n pods insecure\n ttl 1\n }`;
    writeFileSync(join(this.#folder, "Corefile"), `.:53 {\n bind ${DNS_ADDRESS}\n errors\n ${zone}\n}\n`);
    this.#run("coredns", [programPath("coredns"), "-conf", join(this.#folder, "Corefile")]);
  }

  #run(name: string, command: readonly string[]): void {
    this.#children.push(new Child(this.#tree.enter(command), { log: join(this.#folder, `${name}.log`), name }));
  }

  /**
   * Waits until these nodes are ready, or until they are not ready if `isReady` is false.
   * @throws Error on a timeout, with the Ready message and the log tails of each node that is still in the other state.
   */
  async nodesReady(names: readonly string[], isReady = true): Promise<void> {
    const readiness = new Map<string, { readonly status: string; readonly message?: string } | undefined>();
    const others = () => names.filter((name) => (readiness.get(name)?.status === "True") !== isReady);
    const areAll = async (): Promise<boolean> => {
      const nodes = await this.api.list<NodeObject>("/api/v1/nodes");
      readiness.clear();
      for (const { metadata, status } of nodes) {
        readiness.set(
          metadata.name,
          status.conditions?.find(({ type }) => type === "Ready"),
        );
      }
      return names.every((name) => readiness.get(name) !== undefined) && others().length === 0;
    };
    const what = `${names} ${isReady ? "ready" : "not ready"}`;
    await waitFor(areAll, { timeoutMs: READY_TIMEOUT_MS, what }).catch((error: unknown) => {
      const words = others().map((name) => {
        return `${name}: ${readiness.get(name)?.message ?? "is not known"}\n${this.#node(name).lastWords}`;
      });
      throw new Error(`${messageOf(error)}: ${words.join("\n")}`, { cause: error });
    });
  }

  /** Lets pods reach a server that listens on this port of the host's loopback. Returns the `host:port` that pods must use. */
  async admit(port: number): Promise<string> {
    const socket = join(this.#folder, `${port}.sock`);
    this.#relays.push(await offerAt(socket, port));
    this.#run(`relay-${port}`, [
      process.execPath,
      join(import.meta.dirname, "relay.ts"),
      API_ADDRESS,
      `${port}`,
      socket,
    ]);
    return `${API_ADDRESS}:${port}`;
  }

  /** Kills a Kubernetes node and all its containers. */
  async loseNode(name: string): Promise<void> {
    await this.#node(name).lose();
  }

  /** Restarts a node that `loseNode` has killed. The node keeps its files. */
  async reviveNode(name: string): Promise<void> {
    await this.#node(name).startRuntime();
    await this.#node(name).startKubelet();
  }

  /**
   * Disconnects a node from the network, or reconnects it if `isCutOff` is false.
   * Its pods keep running, but all their traffic is dropped.
   */
  async cutOffNode(name: string, isCutOff = true): Promise<void> {
    if (isCutOff) this.#cutOff.add(name);
    else this.#cutOff.delete(name);
    this.#node(name).freezeKubelet(isCutOff);
    await this.#enforcePolicies();
  }

  /**
   * Fills a volume of the StorageClass `sized` completely.
   * @param claim the PVC, as `namespace/name`.
   */
  async fillVolume(claim: string): Promise<void> {
    const path = await this.#volumePath(claim);
    const left = await this.#tree.run(["stat", "-f", "-c", "%a %S", path]);
    const [blocks = 0, size = 0] = left.trim().split(" ").map(Number);
    await this.#tree.run(["fallocate", "-l", `${Math.max(1, blocks * size)}`, join(path, ".filled")]);
  }

  /**
   * Sends SIGKILL to one program in each of the pods at the same moment. The kubelet then restarts the containers.
   * @param program the process name, as in /proc/PID/comm.
   * @param pods each as `namespace/name`.
   */
  async killInPods(program: string, pods: readonly string[]): Promise<void> {
    const found = (await this.#processesIn(pods)).filter((pid) => readProcess(pid, "comm").trim() === program);
    if (found.length !== pods.length) throw new Error(`${pods} have ${found.length} processes ${program}`);
    for (const pid of found) process.kill(pid, "SIGKILL");
  }

  /** Stops every process in the pod, given as `namespace/name`, until the result is disposed of. */
  async freezePod(pod: string): Promise<Disposable> {
    const found = await this.#programsIn([pod]);
    if (found.length === 0) throw new Error(`${pod} has no processes`);
    const signalAll = (signal: NodeJS.Signals): void => {
      for (const pid of found) process.kill(pid, signal);
    };
    signalAll("SIGSTOP");
    return { [Symbol.dispose]: () => signalAll("SIGCONT") };
  }

  /**
   * Sends SIGKILL to every process in the pods except `pause`. The kubelet then restarts the containers.
   * @param pods each as `namespace/name`.
   */
  async crashPods(pods: readonly string[]): Promise<void> {
    const found = await this.#programsIn(pods);
    if (found.length < pods.length) throw new Error(`${pods} have ${found.length} processes`);
    for (const pid of found) process.kill(pid, "SIGKILL");
  }

  /**
   * Simulates the simultaneous loss of several StatefulSet pods' disks: wipes each pod's `data` volume and kills its processes.
   * The processes get SIGSTOP first, so that they write no new file to the wiped volume.
   * @param pods each as `namespace/name`.
   */
  async loseDisks(pods: readonly string[]): Promise<void> {
    const found = await this.#programsIn(pods);
    for (const pid of found) process.kill(pid, "SIGSTOP");
    for (const pod of pods) await this.loseVolume(pod.replace("/", "/data-"));
    for (const pid of found) process.kill(pid, "SIGKILL");
  }

  async #programsIn(pods: readonly string[]): Promise<number[]> {
    return (await this.#processesIn(pods)).filter((pid) => readProcess(pid, "comm").trim() !== "pause");
  }

  async #processesIn(pods: readonly string[]): Promise<number[]> {
    const folders = await Promise.all(
      pods.map(async (pod) => {
        const [namespace, name] = pod.split("/");
        return `/pod${(await this.api.get<KubeObject>(`/api/v1/namespaces/${namespace}/pods/${name}`)).metadata.uid}/`;
      }),
    );
    return processesOf(this.#cgroup).filter((pid) => {
      const cgroups = readProcess(pid, "cgroup");
      return folders.some((folder) => cgroups.includes(folder));
    });
  }

  /** Deletes all files on a PVC's volume, as if its disk were replaced by an empty one. */
  async loseVolume(claim: string): Promise<void> {
    await this.#tree.run(["find", await this.#volumePath(claim), "-mindepth", "1", "-delete"]);
  }

  async #volumePath(claim: string): Promise<string> {
    const [namespace, name] = claim.split("/");
    type Bound = { readonly spec: { readonly volumeName: string } };
    type Local = { readonly spec: { readonly local: { readonly path: string } } };
    const path = `/api/v1/namespaces/${namespace}/persistentvolumeclaims/${name}`;
    const { volumeName } = (await this.api.get<Bound>(path)).spec;
    return (await this.api.get<Local>(`/api/v1/persistentvolumes/${volumeName}`)).spec.local.path;
  }

  #node(name: string): KubeNode {
    const node = this.#nodes.get(name);
    if (!node) throw new Error(`no node ${name}: there are ${[...this.#nodes.keys()]}`);
    return node;
  }

  /** Runs kubectl against the test cluster, and returns its stdout. */
  kubectl(...args: readonly string[]): Promise<string> {
    const kubeconfig = join(this.plane.folder, "local.kubeconfig");
    return this.#tree.run([programPath("kubectl"), `--kubeconfig=${kubeconfig}`, ...args]);
  }

  async #tend(): Promise<void> {
    const watched = watchedBy(this.api);
    this.#watched = watched;
    for (const list of Object.values(watched)) list.start();
    const place = { api: this.api, tree: this.#tree, folder: join(this.#folder, "volumes") };
    let lastError = "";
    while (!this.#isStopping) {
      try {
        await tendVolumes(place, watched.claims.all, watched.volumes.all);
        await this.#enforcePolicies();
      } catch (error) {
        // A test may have stopped the API server, so the loop continues. Each new error is appended to tend.log.
        if (messageOf(error) !== lastError) {
          lastError = messageOf(error);
          writeFileSync(join(this.#folder, "tend.log"), `${lastError}\n`, { flag: "a" });
        }
      }
      await delay(clock, TEND_EVERY_MS);
    }
    await Promise.all(Object.values(watched).map((list) => list.stop()));
  }

  async #enforcePolicies(): Promise<void> {
    if (!this.#watched) throw new Error("the cluster was not started");
    const pods = this.#watched.pods.all;
    const ruleset = renderRuleset({
      pods,
      namespaces: this.#watched.namespaces.all,
      policies: this.#watched.policies.all,
      cutOff: pods
        .filter(({ spec, status }) => this.#cutOff.has(spec.nodeName ?? "") && status.podIP !== undefined)
        .map(({ status }) => status.podIP as string),
    });
    if (ruleset === this.#ruleset) return;
    await this.#tree.run(["nft", "-f", "-"], ruleset);
    this.#ruleset = ruleset;
  }

  /** Stops the cluster, and removes its cgroups and files. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    this.#endLogs?.();
    await this.#tending;
    this.#api?.close();
    for (const relay of this.#relays) relay.close();
    await this.#tree.stop();
    await this.#plane?.stop();
    for (const child of this.#children) await child.end();
    await removeFolder(this.#folder, this.#cgroup);
  }
}

function bridgeNetwork(): unknown {
  const ipam = { type: "host-local", ranges: [[{ subnet: POD_RANGE }]], routes: [{ dst: "0.0.0.0/0" }] };
  const bridge = { type: "bridge", bridge: "pods", isGateway: true, hairpinMode: true, ipam };
  return { cniVersion: "0.4.0", name: "pods", plugins: [bridge] };
}

/** Reads a file of /proc/PID. Returns "" if the process has exited. */
function readProcess(pid: number, file: "cgroup" | "comm"): string {
  try {
    return readFileSync(`/proc/${pid}/${file}`, "utf8");
  } catch {
    return "";
  }
}

async function removeFolder(folder: string, cgroup: string): Promise<void> {
  await waitFor(() => processesOf(cgroup).length === 0, { what: "the end of the containers" });
  await waitFor(() => removeCgroup(cgroup), { what: `the cgroups ${cgroup} to be removed` });
  rmSync(folder, { recursive: true, force: true });
}

/**
 * Kills and removes the clusters and control planes whose owning process has exited.
 * Returns the names of the removed folders.
 */
export async function removeLeftClusters(): Promise<string[]> {
  const left = readdirSync(tmpdir()).filter((name) => {
    const owner = LEFT_FOLDER.exec(name)?.[1];
    return owner !== undefined && startTimeOf(Number(owner)) === undefined;
  });
  for (const name of left) {
    const note = join(tmpdir(), name, "tree.json");
    // tree.json is missing if the cluster never started its process tree, or if the folder belongs to a bare control plane.
    if (existsSync(note)) {
      const { pid, startedAt } = JSON.parse(readFileSync(note, "utf8")) as { pid: number; startedAt: string };
      await endLeftTree(pid, startedAt);
    }
    await removeFolder(join(tmpdir(), name), name);
  }
  return left;
}
