/**
 * `kubectl pika backup create`: creates a PikaBackup, and waits until the backup's point in time is fixed.
 * With `--wait`, it waits until the backup can be restored.
 */

import { codeOf, OperatingError } from "../../node/base/errors.ts";
import { quoteWord } from "../../node/base/text/quote-word.ts";
import type { StepDeps } from "../cli/steps/at-epoch.ts";
import type { ClusterLink } from "./cluster-link.ts";
import { type Condition, conditionOf, describeCondition } from "./cluster-objects.ts";
import { listScopeWords } from "./kube-scope.ts";
import { awaitOperator } from "./object-wait.ts";

interface BackupObject {
  readonly status?: {
    readonly recordedTime?: string;
    readonly time?: string;
    readonly size?: string;
    readonly conditions?: readonly Condition[];
  };
}

export interface BackupOptions {
  readonly name: string;
  /** The tables to back up. Empty means all archived tables. */
  readonly tables: readonly string[];
  readonly waits: boolean;
  readonly timeoutMs: number;
}

/** Runs `kubectl pika backup create`. @throws OperatingError `NotSupported`, `AlreadyExists`, `BackupFailed` or `TimedOut`. */
export async function createBackup(link: ClusterLink, options: BackupOptions, deps: StepDeps): Promise<void> {
  const { name, tables, timeoutMs } = options;
  const { kubectl, namespace } = link;
  link.refuseOldCluster();
  if (link.object.spec.backup === undefined)
    throw new OperatingError("NotSupported", `${link.name} has no backup: set spec.backup`);
  const spec = { clusterRef: { name: link.name }, ...(tables.length > 0 && { tables: [...new Set(tables)] }) };
  const input = JSON.stringify({
    apiVersion: "pika.io/v1alpha1",
    kind: "PikaBackup",
    metadata: { name, namespace },
    spec,
  });
  await kubectl.run(["create", "--filename=-"], { input }).catch((error: unknown) => {
    if (codeOf(error) !== "AlreadyExists") throw error;
    throw new OperatingError(
      "AlreadyExists",
      `the PikaBackup ${name} exists in namespace ${namespace}: choose another name`,
    );
  });
  const flags = listScopeWords(kubectl.scope).map(quoteWord).join(" ");
  const release = ["kubectl pika backup delete", name, flags, "--cluster", link.name].filter(Boolean).join(" ");
  deps.output.line(`PikaBackup ${name} is created; retention keeps its moment until you run \`${release}\``);
  const hint = `\`kubectl get pikabackup ${name} ${flags}\` shows when it is ready`;
  let backup: BackupObject = {};
  const poll = async (): Promise<string | undefined> => {
    backup = await kubectl.get<BackupObject>("pikabackups.pika.io", name);
    const [ready, stalled] = [conditionOf(backup, "Ready"), conditionOf(backup, "Stalled")];
    if (stalled?.status === "True")
      throw new OperatingError("BackupFailed", `backup ${name} is stalled: ${describeCondition(stalled)}`);
    const isRecorded = !options.waits && backup.status?.recordedTime !== undefined;
    return isRecorded || ready?.status === "True" ? undefined : describeCondition(ready) || "waiting for the operator";
  };
  const lack = options.waits ? "is not ready" : "has no moment yet, so later writes may get into it";
  await awaitOperator({ timeoutMs, lateText: `backup ${name} ${lack}, and stays requested`, poll }, deps);
  const { recordedTime, time, size } = backup.status ?? {};
  if (time === undefined) {
    deps.output.line(`its moment is ${recordedTime}, and no later write gets into it`);
    return deps.output.line(hint);
  }
  deps.output.line(`backup ${name} is ready: it restores ${time}${size ? `, from ${size}` : ""}`);
}
