/** `kubectl pika backup history`: runs `pika backup history` in the archiver's pod. */

import type { Command } from "commander";
import { addHistoryCommand, formatHistoryWords, type HistoryFlags } from "../cli/backup/history-verb.ts";
import type { Stdio } from "../cli/cluster-finder.ts";
import type { KubernetesFinder } from "./kubernetes-finder.ts";
import { runInArchiver } from "./pod-verbs.ts";

export function addHistoryInArchiver(
  group: Command,
  finder: KubernetesFinder,
  deps: { readonly stdio: Stdio; readonly setExitCode: (code: number) => void },
): void {
  const command = addHistoryCommand(group)
    .option("--cluster-id <id>", "id of the archived cluster, if the archive has several")
    .addHelpText("after", "It runs in the archiver's pod, so the archive's credentials stay there.");
  finder.addOptions(command).action(async (flags: HistoryFlags) => {
    const { link } = await finder.find(undefined, command);
    deps.setExitCode(await runInArchiver(link, ["backup", ...formatHistoryWords(flags)], deps.stdio));
  });
}
