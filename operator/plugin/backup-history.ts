/** `kubectl pika backup history`: runs `pika backup history` in the archiver's pod, and suggests a restore. */

import type { Command } from "commander";
import { escapeOutput } from "../../node/base/text/escape-controls.ts";
import { quoteWord } from "../../node/base/text/quote-word.ts";
import { addHistoryCommand, formatHistoryWords, type HistoryFlags } from "../cli/backup/history-verb.ts";
import type { Stdio } from "../cli/cluster-finder.ts";
import { formatCommand } from "../diagnosis/commands.ts";
import type { KubernetesFinder } from "./kubernetes-finder.ts";
import { runInArchiver } from "./pod-verbs.ts";

/** The first three columns of a restorable flush or deletion: its time, the moment before it, and its effect. */
const LOSS_ROW = /^\d\S+Z +(\d\S+Z) +(?:flush|delete) /;

export function addHistoryInArchiver(
  group: Command,
  finder: KubernetesFinder,
  deps: { readonly stdio: Stdio; readonly setExitCode: (code: number) => void },
): void {
  const command = addHistoryCommand(group)
    .option("--cluster-id <id>", "id of the archived cluster, if the archive has several")
    .addHelpText("after", "It runs in the archiver's pod, so the archive's credentials stay there.");
  finder.addOptions(command).action(async (flags: HistoryFlags) => {
    const cluster = await finder.find(undefined, command);
    let time: string | undefined;
    const onLine = (line: string): void => {
      time = LOSS_ROW.exec(line)?.[1] ?? time;
    };
    deps.setExitCode(await runInArchiver(cluster.link, ["backup", ...formatHistoryWords(flags)], { ...deps, onLine }));
    if (time === undefined) return;
    const restore = formatCommand({ ...cluster.describe(), program: "kubectl pika" }, formatRestore(flags, time));
    const advice = "To get back the keys from before the last flush or deletion, and keep those that exist now:";
    deps.stdio.stderr.write(`\n${advice}\n  ${escapeOutput(restore)}\n`);
  });
}

function formatRestore({ table, match = "*", database, clusterId }: HistoryFlags, time: string): string {
  const given = Object.entries({ time, match, database, "cluster-id": clusterId });
  const words = given.flatMap(([flag, value]) => (value === undefined ? [] : [`--${flag}`, String(value)]));
  return ["restore", table, ...words].map(quoteWord).join(" ");
}
