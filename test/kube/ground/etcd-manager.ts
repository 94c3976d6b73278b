/**
 * Runs the fake kubelet's manager for a cluster with an external etcd. This is a real manager in the test's process, connected to
 * that etcd. It gets the pod's flags and environment. The pod's mounted Secrets are written to files and kept up to date.
 *
 * Like all managers of the fake kubelet, it serves plain HTTP on a loopback port. If it fails, it is restarted on the same port.
 */

import { mkdir, rename, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type Clock, SystemClock } from "../../../node/base/clock.ts";
import { messageOf } from "../../../node/base/errors.ts";
import { silentLogger } from "../../../node/base/log.ts";
import { environmentName, flagName, type OptionValues, readOptions } from "../../../node/base/options.ts";
import { refusalOfError } from "../../../operator/manager/core/store-refusal.ts";
import type { Manager, ManagerOptions } from "../../../operator/manager/manager.ts";
import { followEtcdCredentials, readEtcdCredentials } from "../../../operator/manager/store/etcd-credentials.ts";
import { EtcdMetadataStore } from "../../../operator/manager/store/etcd-store.ts";
import { managerOptions } from "../../../operator/manager-options.ts";
import { HastyClock } from "../../support/clocks/hasty-clock.ts";
import { freePort } from "../../support/free-port.ts";
import type { Playground, RunningManager } from "../../support/managers/managers.ts";
import type { KubeApi, KubeObject } from "../control-plane/kube-api.ts";
import type { Values } from "./object-shapes.ts";

interface KeyRef {
  readonly name: string;
  readonly key: string;
}

export interface ManagerPod extends KubeObject {
  readonly spec: {
    readonly containers: readonly {
      readonly name: string;
      readonly args?: readonly string[];
      readonly env?: readonly {
        readonly name: string;
        readonly value?: string;
        readonly valueFrom?: { readonly secretKeyRef?: KeyRef };
      }[];
      readonly envFrom?: readonly { readonly configMapRef?: { readonly name: string } }[];
      readonly volumeMounts?: readonly { readonly name: string; readonly mountPath: string }[];
    }[];
    readonly volumes?: readonly { readonly name: string; readonly secret?: { readonly secretName: string } }[];
  };
}

/** The manager's timing options: the TTL of its own lease, the nodes' heartbeat interval and how long a silent node is alive. */
export type ManagerWaits = Required<Pick<ManagerOptions, "leaseTtlMs" | "heartbeatMs" | "aliveMs">>;

interface Running extends RunningManager {
  end(): Promise<void>;
}

const clock = new SystemClock();
/** The manager rereads its credential files every 30 s. A clock that runs this many times faster shortens the wait. */
const FILE_CLOCK_FACTOR = 30;
/** The delay before a failed manager is restarted. A real kubelet waits at least 10 s. */
const BACKOFF_MS = 500;

/** Whether this is a manager pod of a cluster with an external etcd. */
export function isOnExternalEtcd(pod: KubeObject): pod is ManagerPod {
  const { containers = [] } = (pod as Partial<ManagerPod>).spec ?? {};
  return containers.some(({ name, args = [] }) => name === "manager" && !args.includes("--etcd-managed"));
}

export class EtcdManager {
  readonly #api: KubeApi;
  readonly #play: Playground;
  readonly #waits: ManagerWaits;
  readonly #fileClock: Clock = new HastyClock(FILE_CLOCK_FACTOR);
  #pod: ManagerPod | undefined;
  #root = "";
  #port = 0;
  #running: Running | undefined;
  #endedWith = "";
  #endedMs = 0;
  #restartCount = 0;

  constructor(api: KubeApi, play: Playground, waits: ManagerWaits) {
    this.#api = api;
    this.#play = play;
    this.#waits = waits;
  }

  get manager(): Manager | undefined {
    return this.#running?.manager;
  }

  /** Ensures that a manager runs with this pod's settings. Returns its readiness and its entry for `containerStatuses`. */
  async keep(pod: ManagerPod): Promise<{ readonly isReady: boolean; readonly container: object }> {
    if (this.#pod?.metadata.uid !== pod.metadata.uid) await this.#take(pod);
    await this.#writeFiles();
    const [fatal] = this.#running?.fatal ?? [];
    if (fatal) {
      await this.stop();
      this.#note(fatal);
    }
    if (!this.#running && clock.monotonicMs() - this.#endedMs >= BACKOFF_MS) {
      await this.#start().catch((error) => this.#note(error));
    }
    const isReady = this.#running?.manager.unready.length === 0;
    return { isReady, container: this.#container(isReady) };
  }

  async stop(): Promise<void> {
    const running = this.#running;
    this.#running = undefined;
    await running?.end();
  }

  async #take(pod: ManagerPod): Promise<void> {
    await this.stop();
    this.#pod = pod;
    this.#root = await this.#play.path("pod");
    this.#port ||= await freePort();
    this.#endedWith = "";
    this.#endedMs = Number.NEGATIVE_INFINITY;
    this.#restartCount = 0;
  }

  #note(error: unknown): void {
    this.#endedWith = JSON.stringify(refusalOfError(error)) ?? messageOf(error);
    this.#endedMs = clock.monotonicMs();
    this.#restartCount++;
  }

  get #spec() {
    const container = this.#pod?.spec.containers.find(({ name }) => name === "manager");
    return { container, volumes: this.#pod?.spec.volumes ?? [], namespace: this.#pod?.metadata.namespace ?? "" };
  }

  async #read(kind: "secrets" | "configmaps", name: string): Promise<Readonly<Record<string, string>>> {
    const path = `/api/v1/namespaces/${this.#spec.namespace}/${kind}/${name}`;
    return (await this.#api.get<Values>(path)).data ?? {};
  }

  /** Writes the pod's mounted Secrets to files. Each file is renamed into place, so the manager never reads a partial one. */
  async #writeFiles(): Promise<void> {
    const { container, volumes } = this.#spec;
    for (const { name, mountPath } of container?.volumeMounts ?? []) {
      const secret = volumes.find((volume) => volume.name === name)?.secret;
      if (!secret) continue;
      const folder = join(this.#root, mountPath);
      await mkdir(folder, { recursive: true });
      for (const [key, value] of Object.entries(await this.#read("secrets", secret.secretName))) {
        await writeFile(join(folder, `.${key}`), Buffer.from(value, "base64"));
        await rename(join(folder, `.${key}`), join(folder, key));
      }
    }
  }

  async #environment(): Promise<Record<string, string>> {
    const { container } = this.#spec;
    const found: Record<string, string> = {};
    for (const { configMapRef } of container?.envFrom ?? []) {
      if (configMapRef) Object.assign(found, await this.#read("configmaps", configMapRef.name));
    }
    for (const { name, value, valueFrom } of container?.env ?? []) {
      const ref = valueFrom?.secretKeyRef;
      const secret = ref && (await this.#read("secrets", ref.name))[ref.key];
      found[name] = value ?? Buffer.from(secret ?? "", "base64").toString();
    }
    return found;
  }

  /**
   * Parses the manager's options from the pod's flags and environment.
   * File paths are moved under the pod's temporary root folder.
   */
  async #options(): Promise<OptionValues<typeof managerOptions>> {
    const args = this.#spec.container?.args ?? [];
    const environment = await this.#environment();
    const values = Object.keys(managerOptions).map((option) => {
      const at = args.indexOf(`--${flagName(option)}`);
      const text = at === -1 ? environment[environmentName(option)] : args[at + 1];
      return [option, option.endsWith("File") && text ? join(this.#root, text) : text];
    });
    return readOptions(managerOptions, [{ describe: flagName, values: Object.fromEntries(values) }]);
  }

  async #start(): Promise<void> {
    const options = await this.#options();
    const { etcd, prefix, clusterId, newClusterId } = options;
    const credentials = readEtcdCredentials(options);
    const store = new EtcdMetadataStore({ endpoints: etcd, credentials }, clock);
    const following = new AbortController();
    const follow = followEtcdCredentials(options, {
      clock: this.#fileClock,
      logger: silentLogger,
      signal: following.signal,
      renewed: (now) => store.useCredentials(now),
    });
    const end = async (): Promise<void> => {
      following.abort();
      await follow;
      await store.close();
    };
    const secrets = [await this.secret()];
    try {
      const running = await this.#play.manager(store, {
        port: this.#port,
        prefix,
        secrets,
        ...this.#waits,
        ...(clusterId === "" ? {} : { clusterId }),
        ...(newClusterId === "" ? {} : { newClusterId }),
      });
      const stop = () => running.manager.stop().finally(end);
      this.#running = { ...running, end: stop };
    } catch (error) {
      await end();
      throw error;
    }
  }

  /** Returns the cluster secret, with which the cluster's processes authenticate each other. */
  async secret(): Promise<string> {
    const { volumes } = this.#spec;
    const name = volumes.find((volume) => volume.name === "secret")?.secret?.secretName ?? "";
    return Buffer.from((await this.#read("secrets", name)).secret ?? "", "base64")
      .toString()
      .trim();
  }

  /** Returns the manager's entry for the pod's `status.containerStatuses`. */
  #container(isReady: boolean): object {
    const ended = { exitCode: 1, reason: "Error", message: this.#endedWith };
    const state = this.#running ? { running: {} } : { waiting: { reason: "CrashLoopBackOff" } };
    const lastState = this.#endedWith === "" ? {} : { terminated: ended };
    const image = "localhost/pika:test";
    return {
      name: "manager",
      image,
      imageID: image,
      ready: isReady,
      restartCount: this.#restartCount,
      state,
      lastState,
    };
  }
}
