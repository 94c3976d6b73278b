/**
 * One node of the test cluster: a containerd and a kubelet in the cluster's isolated process tree, with their own address, zone
 * and cgroup. A test can kill the whole node at once, as in a power cut, and restart it with its files intact.
 */

import { globSync, readFileSync } from "node:fs";
import { readdir, readFile, readlink, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { stringify } from "yaml";
import { waitFor } from "../../support/wait-for.ts";
import { Child } from "../control-plane/child.ts";
import { programPath } from "../tool-cache.ts";
import { createCgroup, processesOf } from "./cgroups.ts";
import type { SealedTree } from "./sealed-tree.ts";

const POD_LOGS = "/var/log/pods";

const DEVICE_PLUGIN_SOCKET = "/var/lib/kubelet/device-plugins/kubelet.sock";

export interface KubeNodeOptions {
  readonly name: string;
  readonly zone: string;
  readonly address: string;
  /** The on-disk folder for the node's configuration files and logs. */
  readonly folder: string;
  /** Returns the folder with ca.crt and `<name>.kubeconfig`. Call it only after the control plane has started. */
  readonly credentials: () => string;
  readonly dnsAddress: string;
  readonly cgroupRoot: string;
  readonly cniFolder: string;
}

/** A kubelet can crash during startup, so it gets several attempts. On a real machine, systemd would restart it. */
const MAX_KUBELET_STARTS = 3;

export class KubeNode {
  readonly #options: KubeNodeOptions;
  readonly #tree: SealedTree;
  #children: Child[] = [];

  constructor(options: KubeNodeOptions, tree: SealedTree) {
    this.#options = options;
    this.#tree = tree;
  }

  get name(): string {
    return this.#options.name;
  }

  /** Whether containerd and the kubelet are running, and the tail of each one's log. Used in the error message of a timeout. */
  get lastWords(): string {
    const words = this.#children.map(
      ({ name, isRunning, lastWords }) => `${name} ${isRunning ? "runs" : "has ended"}: …${lastWords.slice(-700)}`,
    );
    return words.join("\n");
  }

  /** Starts containerd, and resolves once it answers requests. Images can be imported from then on. */
  async startRuntime(): Promise<void> {
    const { folder, name, cgroupRoot } = this.#options;
    createCgroup(cgroupRoot, name);
    await this.#tree.run(["mkdir", "-p", `/run/${name}`, `/var/lib/kubelet/${name}`, logFolderOf(name)]);
    await writeFile(join(folder, "containerd.toml"), this.#runtimeConfig());
    this.#run("containerd", ["containerd", "--config", join(folder, "containerd.toml")]);
    const isAnswering = async () => (await this.#ctr(["version"])) !== "";
    await waitFor(isAnswering, { timeoutMs: 30_000, what: `containerd of ${name}` });
  }

  /**
   * Starts the kubelet, but does not wait for the Node to be ready. Every kubelet recreates the device plugin socket at the same
   * fixed path, and exits if another kubelet does so at the same moment. To prevent that race, this method resolves only after
   * the socket has been recreated.
   */
  async startKubelet(): Promise<void> {
    const { folder, name, zone, address } = this.#options;
    const credentials = this.#options.credentials();
    await writeFile(join(folder, "kubelet.yaml"), stringify(this.#kubeletConfig()));
    const flags = {
      config: join(folder, "kubelet.yaml"),
      kubeconfig: join(credentials, `${name}.kubeconfig`),
      "hostname-override": name,
      "node-ip": address,
      "root-dir": `/var/lib/kubelet/${name}`,
      "cert-dir": join(folder, "certificates"),
      "node-labels": `topology.kubernetes.io/zone=${zone},topology.kubernetes.io/region=test`,
    };
    const command = [programPath("kubelet"), ...Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)];
    const socket = `/proc/${this.#tree.pid}/root${DEVICE_PLUGIN_SOCKET}`;
    const readBirth = async () => (await stat(socket, { bigint: true }).catch(() => undefined))?.ctimeNs;
    const before = await readBirth();
    let kubelet = this.#run("kubelet", command);
    let startCount = 1;
    const isReplaced = async () => {
      if (kubelet.isRunning || startCount === MAX_KUBELET_STARTS) return ((await readBirth()) ?? before) !== before;
      process.stderr.write(`the kubelet of ${name} ended while it started, and is restarted: ${kubelet.lastWords}\n`);
      this.#children = this.#children.filter((child) => child !== kubelet);
      kubelet = this.#run("kubelet", command);
      startCount++;
      return false;
    };
    await waitFor(isReplaced, { timeoutMs: 120_000, what: `the kubelet of ${name}` }).catch((error: Error) => {
      throw new Error(`${error.message}: ${this.lastWords}`, { cause: error });
    });
  }

  async importImage(archive: string): Promise<void> {
    await this.#ctr(["-n", "k8s.io", "images", "import", archive]);
  }

  /**
   * Pauses or resumes the kubelet's process.
   * A paused kubelet sends nothing to the API server, but its containers keep running.
   */
  freezeKubelet(isFrozen: boolean): void {
    this.#children.find(({ name }) => name === "kubelet")?.signal(isFrozen ? "SIGSTOP" : "SIGCONT");
  }

  /** Kills the kubelet, containerd and all containers of the node. The node's files are kept. */
  async lose(): Promise<void> {
    for (const child of this.#children.splice(0).reverse()) await child.end();
    const { cgroupRoot, name } = this.#options;
    for (const pid of [...(await this.#shims()), ...processesOf(`${cgroupRoot}/${name}`)]) {
      try {
        process.kill(pid, "SIGKILL");
      } catch {
        // The process has already exited.
      }
    }
    await waitFor(() => processesOf(`${cgroupRoot}/${name}`).length === 0, { what: `the end of ${name}'s containers` });
  }

  /** Returns the pids of this node's containerd-shim processes, which run outside the node's cgroups. */
  async #shims(): Promise<number[]> {
    const space = await readlink(`/proc/${this.#tree.pid}/ns/pid`);
    const found: number[] = [];
    for (const entry of await readdir("/proc")) {
      if (!/^\d+$/.test(entry)) continue;
      const command = await readFile(`/proc/${entry}/cmdline`, "utf8").catch(() => "");
      if (!command.includes("containerd-shim") || !command.includes(`\0${this.#socket}\0`)) continue;
      if ((await readlink(`/proc/${entry}/ns/pid`).catch(() => "")) === space) found.push(Number(entry));
    }
    return found;
  }

  get #socket(): string {
    return `/run/${this.#options.name}/containerd.sock`;
  }

  #ctr(args: readonly string[]): Promise<string> {
    return this.#tree.run(["ctr", "-a", this.#socket, ...args]);
  }

  #run(log: string, command: readonly string[]): Child {
    const child = new Child(this.#tree.enter(command), {
      log: join(this.#options.folder, `${log}.log`),
      name: log,
    });
    this.#children.push(child);
    return child;
  }

  #runtimeConfig(): string {
    const { name, cniFolder } = this.#options;
    return `version = 2
# This is a tmpfs of the tree. On a disk, each container's end would wait until all unpacked images are written.
root = "/var/lib/containerd/${name}"
state = "/run/${name}/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.btrfs", "io.containerd.snapshotter.v1.zfs"]
[grpc]
  address = "${this.#socket}"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "localhost/pause:1"
  # The score cannot be lowered where this runs in a container or a small virtual machine; runc dies of trying.
  restrict_oom_score_adj = true
  [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
    runtime_type = "io.containerd.runc.v2"
    [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
      SystemdCgroup = false
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "${cniFolder}"
`;
  }

  #kubeletConfig(): unknown {
    const { address, dnsAddress, cgroupRoot, name } = this.#options;
    const credentials = this.#options.credentials();
    return {
      apiVersion: "kubelet.config.k8s.io/v1beta1",
      kind: "KubeletConfiguration",
      address,
      healthzPort: 0,
      cgroupDriver: "cgroupfs",
      cgroupRoot: `/${cgroupRoot}/${name}`,
      failCgroupV1: false,
      failSwapOn: false,
      enforceNodeAllocatable: [],
      containerRuntimeEndpoint: `unix://${this.#socket}`,
      clusterDNS: [dnsAddress],
      clusterDomain: "cluster.local",
      resolvConf: "/run/resolv.conf",
      // Each node needs its own log folder, because every minute a kubelet deletes the logs of pods that it does not know.
      podLogsDir: logFolderOf(name),
      authentication: { anonymous: { enabled: false }, x509: { clientCAFile: join(credentials, "ca.crt") } },
      // Short intervals make tests faster: a lost node is noticed sooner, and status changes are reported sooner.
      nodeStatusUpdateFrequency: "2s",
      nodeLeaseDurationSeconds: 8,
      // A nearly full disk on the host must not cause pod evictions or image garbage collection.
      evictionHard: { "memory.available": "50Mi", "nodefs.available": "0%", "imagefs.available": "0%" },
      imageGCHighThresholdPercent: 100,
    };
  }
}

/** Returns the folder for a node's pod logs. The path is in the mount namespace that all nodes share. */
function logFolderOf(name: string): string {
  return `${POD_LOGS}/${name}`;
}

/** Reads the log of each run of each container outside kube-system. The keys are `NAMESPACE/POD/CONTAINER/RUN.log`. */
export function readPodLogs(tree: SealedTree): Record<string, string> {
  const folder = `/proc/${tree.pid}/root${POD_LOGS}`;
  const files = globSync("*/*/*/*.log", { cwd: folder }).filter((file) => !file.includes("/kube-system_"));
  const nameOf = (file: string) => file.replace(/^[^/]+\/([^_]+)_([^_]+)_[^/]+/, "$1/$2");
  return Object.fromEntries(files.map((file) => [nameOf(file), readFileSync(join(folder, file), "utf8")]));
}
