/**
 * The requests of a pod whose template has no `resources`. Without any, Kubernetes would starve and evict the pod first. Pure.
 * They cover a small cluster (docs/operations/install.md, "Resources of the pods"), so that a trial fits a laptop.
 */

import type { Component } from "./child-names.ts";

/** A node's memory follows its cache (node-memory.ts). The pods of tables have requests of their own (table-pods.ts). */
export const REQUESTS: Readonly<Partial<Record<Component, Readonly<Record<string, string>>>>> = {
  node: { cpu: "100m" },
  manager: { cpu: "50m", memory: "128Mi" },
  etcd: { cpu: "50m", memory: "128Mi" },
  archiver: { cpu: "50m", memory: "256Mi" },
};
