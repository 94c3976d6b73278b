/**
 * A fake volume provisioner for a control plane without nodes. It serves the PVCs whose StorageClass name starts with `growing`,
 * and all other PVCs stay Pending. Each PVC gets a PersistentVolume, which Kubernetes' own controller binds. The volume is
 * expanded when the PVC requests more, and deleted when the PVC is gone.
 */

import { delay, SystemClock } from "../../../node/base/clock.ts";
import { WatchedList } from "../cluster/watched-list.ts";
import type { KubeApi, KubeObject } from "../control-plane/kube-api.ts";

export const GROWING_CLASS = "growing";

interface Claim extends KubeObject {
  readonly spec: {
    readonly storageClassName?: string;
    readonly resources: { readonly requests: { readonly storage: string } };
  };
  readonly status?: { readonly phase?: string; readonly capacity?: { readonly storage?: string } };
}

const clock = new SystemClock();
const POLL_EVERY_MS = 100;
const VOLUMES = "/api/v1/persistentvolumes";
const CLASSES = "/apis/storage.k8s.io/v1/storageclasses";

export class FakeVolumes {
  readonly #api: KubeApi;
  readonly #namespace: string;
  readonly #claimsPath: string;
  readonly #claims: WatchedList<Claim>;
  /** The names of the PersistentVolumes that were created here, by the UID of their PVC. */
  readonly #made = new Map<string, string>();
  #isStopping = false;
  #working: Promise<void> = Promise.resolve();
  /** The last error of the polling loop, for debugging a test that times out. */
  fault: unknown;

  constructor(api: KubeApi, namespace: string) {
    this.#api = api;
    this.#namespace = namespace;
    this.#claimsPath = `/api/v1/namespaces/${namespace}/persistentvolumeclaims`;
    this.#claims = new WatchedList(api, this.#claimsPath);
  }

  async start(): Promise<void> {
    await this.#api.apply(`${CLASSES}/${GROWING_CLASS}`, {
      apiVersion: "storage.k8s.io/v1",
      kind: "StorageClass",
      metadata: { name: GROWING_CLASS },
      provisioner: "pika.io/fake-volumes",
      allowVolumeExpansion: true,
    });
    this.#claims.start();
    this.#working = this.#work();
  }

  async stop(): Promise<void> {
    this.#isStopping = true;
    await this.#working;
    await this.#claims.stop();
    for (const name of this.#made.values()) await this.#remove(name);
  }

  async #work(): Promise<void> {
    while (!this.#isStopping) {
      try {
        await this.#poll();
      } catch (error) {
        this.fault = error;
      }
      await delay(clock, POLL_EVERY_MS);
    }
  }

  async #poll(): Promise<void> {
    const all = this.#claims.all;
    const claims = all.filter(({ spec }) => spec.storageClassName?.startsWith(GROWING_CLASS));
    for (const [uid, name] of this.#made) {
      if (claims.some(({ metadata }) => metadata.uid === uid)) continue;
      this.#made.delete(uid);
      await this.#remove(name);
    }
    for (const claim of claims) {
      const { name, uid } = claim.metadata;
      const { storage } = claim.spec.resources.requests;
      const volume = this.#made.get(uid);
      if (volume === undefined) await this.#make(claim);
      else if (claim.status?.phase === "Bound" && claim.status.capacity?.storage !== storage) {
        await this.#api.patch(`${VOLUMES}/${volume}`, { spec: { capacity: { storage } } });
        await this.#api.patch(`${this.#claimsPath}/${name}/status`, { status: { capacity: { storage } } });
      }
    }
  }

  async #make({ metadata: { name: claim, uid }, spec }: Claim): Promise<void> {
    const name = `fake-${uid}`;
    this.#made.set(uid, name);
    await this.#api.apply(`${VOLUMES}/${name}`, {
      apiVersion: "v1",
      kind: "PersistentVolume",
      metadata: { name },
      spec: {
        accessModes: ["ReadWriteOnce"],
        capacity: spec.resources.requests,
        claimRef: { apiVersion: "v1", kind: "PersistentVolumeClaim", namespace: this.#namespace, name: claim, uid },
        hostPath: { path: "/nowhere" },
        persistentVolumeReclaimPolicy: "Retain",
        storageClassName: spec.storageClassName,
      },
    });
  }

  async #remove(name: string): Promise<void> {
    const volume = await this.#api.get<KubeObject>(`${VOLUMES}/${name}`).catch(() => undefined);
    if (volume) await this.#api.delete(`${VOLUMES}/${name}`);
  }
}
