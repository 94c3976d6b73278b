/** `kubectl pika backup delete`: deletes the PikaBackup, frees the name at the managers, and deletes the backup in the archive. */

import { codeOf, messageOf } from "../../node/base/errors.ts";
import { outwaitArchiver, withdrawBackup } from "../cli/backup/withdraw-backup.ts";
import type { Stdio } from "../cli/cluster-finder.ts";
import type { StepDeps } from "../cli/steps/at-epoch.ts";
import type { KubernetesCluster } from "./kubernetes-cluster.ts";
import { awaitOperator } from "./object-wait.ts";
import { runInArchiver } from "./pod-verbs.ts";

/** Runs `kubectl pika backup delete`, and returns its exit code. */
export async function deleteBackup(
  cluster: Pick<KubernetesCluster, "link" | "connectManagers">,
  { name, timeoutMs }: { readonly name: string; readonly timeoutMs: number },
  deps: StepDeps & { readonly stdio: Stdio },
): Promise<number> {
  const { link } = cluster;
  const manager = await cluster.connectManagers();
  const object = (await link.listMembers("pikabackups")).find(({ metadata }) => metadata.name === name);
  // The PikaBackup may belong to an earlier cluster of the same name, so take the archive's cluster id from its status.
  const status = object?.status as { readonly clusterID?: string; readonly time?: string } | undefined;
  let ownId: string | undefined;
  let wasRequested = object !== undefined;
  let isDeleted = false;
  const poll = async (): Promise<string | undefined> => {
    try {
      const withdrawn = await withdrawBackup(manager, name, deps);
      ownId = withdrawn.clusterId;
      wasRequested ||= withdrawn.wasRequested;
      if (object === undefined || isDeleted) return undefined;
    } catch (error) {
      if (codeOf(error) === "ManagerSettling") return messageOf(error);
      if (codeOf(error) !== "NameInUse") throw error;
    }
    // Delete the PikaBackup only after the managers have answered, so that it stays if they refuse the user or cannot be reached.
    if (object !== undefined && !isDeleted) {
      await link.kubectl.run(["delete", "pikabackups.pika.io", name, "--ignore-not-found"]);
      deps.output.line(`PikaBackup ${name} is deleted`);
      isDeleted = true;
    }
    return "waiting for the operator to release it";
  };
  await awaitOperator({ timeoutMs, lateText: `backup ${name} is still in the archive`, poll }, deps);
  if (object !== undefined && status?.time === undefined) await outwaitArchiver(deps);
  const clusterId = status?.clusterID ?? ownId;
  // Without --cluster-id, the command in the pod gets the id from the managers.
  const flags = [
    ...(clusterId === ownId ? [] : [`--cluster-id=${clusterId}`]),
    ...(wasRequested ? ["--ignore-missing"] : []),
  ];
  return await runInArchiver(link, ["backup", "delete", name, ...flags], deps);
}
