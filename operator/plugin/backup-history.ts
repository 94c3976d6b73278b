/** `kubectl pika backup history`: runs `pika backup history` in the archiver's pod. */

import type { Command } from "commander";
import { OperatingError } from "../../node/base/errors.ts";
import { addHistoryCommand, formatHistoryWords, HISTORY_SINCE, type HistoryFlags } from "../cli/backup/history-verb.ts";
import type { Stdio } from "../cli/cluster-finder.ts";
import { isNewer } from "../resources/version-order.ts";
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
    const version = link.object.status?.version ?? HISTORY_SINCE;
    if (isNewer(HISTORY_SINCE, version)) {
      const problem = `the archiver of ${link.name} runs version ${version}, and this command needs ${HISTORY_SINCE}`;
      throw new OperatingError("NotSupported", `${problem}; to read the archive from this machine, pass --url`);
    }
    deps.setExitCode(await runInArchiver(link, formatHistoryWords(flags), deps.stdio));
  });
}
