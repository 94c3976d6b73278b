/**
 * `kubectl pika changes`: runs `pika changes` in the archiver's pod. With `--url`, it runs on the user's machine instead.
 * `--follow` and `--cursor-file` work only with `--url`.
 */

import type { Command } from "commander";
import { formatTypedTime } from "../../node/base/text/typed-time.ts";
import { addChangesCommand, type ChangesFlags } from "../cli/backup/changes-verb.ts";
import type { Stdio } from "../cli/cluster-finder.ts";
import type { KubernetesFinder } from "./kubernetes-finder.ts";
import { runInArchiver } from "./pod-verbs.ts";

const HELP = `It runs in the archiver's pod, so the archive's credentials stay there.
--follow and --cursor-file need --url and your own credentials instead, and then it runs on this machine.`;

export function addChangesInArchiver(
  program: Command,
  finder: KubernetesFinder,
  deps: { readonly stdio: Stdio; readonly setExitCode: (code: number) => void },
): void {
  const command: Command = addChangesCommand(program)
    .option("--cluster-id <id>", "id of the archived cluster, if the archive has several")
    .addHelpText("after", HELP);
  finder.addOptions(command).action(async (flags: ChangesFlags) => {
    // Refuse the two flags that cannot work in the pod. `--follow` would keep running there after Ctrl-C, and `--cursor-file`
    // names a file on this machine.
    if (flags.follow || flags.cursorFile !== undefined) {
      const problem = `${flags.follow ? "--follow" : "--cursor-file"} does not work in the archiver's pod`;
      command.error(
        `error: ${problem}; pass --url with the URL of spec.backup instead of -n, and your own credentials`,
      );
    }
    const { link } = await finder.find(undefined, command);
    const since = flags.since && formatTypedTime(flags.since);
    const given = Object.entries({ table: flags.table, since, "cluster-id": flags.clusterId });
    const words = given.flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag}=${value}`]));
    const all = ["changes", ...words, ...(flags.arguments ? ["--arguments"] : [])] as const;
    deps.setExitCode(await runInArchiver(link, all, deps));
  });
}
