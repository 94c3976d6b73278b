/**
 * Checks whether the tests that need a whole Kubernetes can run, either on the cluster in KUBECONFIG or on the test cluster.
 * Reports any missing prerequisite.
 */

import { existsSync } from "node:fs";
import { canRun, sayNotRun } from "../../support/not-run.ts";
import { missingCommands, missingPrograms, TOOL_SETS } from "../tool-cache.ts";

const SYSTEM_PROGRAMS = ["containerd", "runc", "ctr", "nft", "ip", "unshare", "nsenter", "setpriv", "openssl"];

/**
 * The sysctl that applies Services and NetworkPolicies to traffic between pods, which crosses a bridge.
 * The file exists once br_netfilter is loaded.
 */
export const BRIDGE_FILTER = "/proc/sys/net/bridge/bridge-nf-call-iptables";
const NO_BRIDGE_FILTER = "the kernel module br_netfilter is not loaded: run modprobe br_netfilter on the host";

/**
 * Whether the test cluster can run. Guards the tests that inject faults into nodes and volumes.
 * A missing prerequisite is reported, and throws under CI=true. If KUBECONFIG is set, this returns false and does not throw.
 * @param what the name of the skipped tests in the report.
 */
export function hasCluster(what = "tests on a whole Kubernetes"): boolean {
  if (process.env.KUBECONFIG) return sayNotRun(what, "the test cluster alone can do that, and KUBECONFIG is set");
  return canRun(what, listLacks().join(", "));
}

/**
 * Whether any whole Kubernetes is available: the one in KUBECONFIG, or the test cluster.
 * Guards the tests that inject no faults.
 */
export function hasKubernetes(): boolean {
  if (!process.env.KUBECONFIG) return hasCluster();
  const lacks = [...missingPrograms(["kubectl", "helm"]), ...missingCommands(["redis-cli", "ldd"])];
  return canRun("tests on the Kubernetes of KUBECONFIG", lacks.length === 0 ? "" : `no ${lacks.join(", ")}`);
}

export function listLacks(): string[] {
  if (process.platform !== "linux") return ["it is not Linux"];
  if (process.getuid?.() !== 0) return ["it needs root"];
  const system = missingCommands(SYSTEM_PROGRAMS);
  const tools = missingPrograms(TOOL_SETS.flatMap(({ programs }) => programs));
  return [
    ...(system.length > 0 ? [`no ${system.join(", ")}: run make test-tools`] : []),
    ...(tools.length > 0 ? [`no suitable ${tools.join(", ")}: run make test-tools`] : []),
    ...(existsSync(BRIDGE_FILTER) ? [] : [NO_BRIDGE_FILTER]),
  ];
}
