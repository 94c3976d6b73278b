/** The command line of `pika promote` and `kubectl pika promote`. */

import { type Command, Option } from "commander";
import { dropAbsent } from "../../../node/base/plain-data.ts";
import { resolveTime, type TypedTime } from "../../../node/base/text/typed-time.ts";
import { EXPIRY_MODES, type ExpiryMode } from "../../../node/meta/tables/expiry-modes.ts";
import { parseBackupName } from "../backup/archive-flags.ts";
import type { ClusterFinder } from "../cluster-finder.ts";
import { parseTimeOption } from "../time-option.ts";
import { addVerb } from "../verb-groups.ts";
import type { PromoteDeps } from "./run-promote.ts";

interface PromoteFlags {
  readonly cluster?: string;
  readonly backup?: string;
  readonly time?: TypedTime;
  readonly latest?: true;
  readonly expiries?: ExpiryMode;
  readonly acceptLoss?: true;
  readonly yes?: true;
  readonly dryRun?: true;
}

const SHORTFALL_CODE = 3;

const HELP = `
Without --backup and --time, the table first gets all that the archive has, whatever its delay.
A backup or a time is checked first. If the standby cannot reach it, nothing is changed.
An unfinished promotion keeps its backup or time unless you give another one or --latest, and likewise its --expiries.
A promotion cannot be undone, and it goes on after Ctrl-C. Nothing fences the old primary: stop its writers yourself.

Exit codes:
  0  the table takes writes, and has all that was asked for
  1  the table is not promoted; run the command again to go on waiting, or with other options
  ${SHORTFALL_CODE}  the table takes writes, but may lack data, for example because the archive could not be read`;

export function addPromote(
  program: Command,
  finder: ClusterFinder,
  deps: PromoteDeps & { readonly setExitCode: (code: number) => void },
): void {
  const command = addVerb(program, "promote", "recover")
    .description("open a standby table for writes, and stop following its source")
    .argument("<table>")
    .option("--backup <name>", "stop at this named backup of the source", parseBackupName)
    .addOption(
      new Option("--time <time>", 'stop at this moment of the source, such as 2026-12-27T09:30:00Z or "10m ago"')
        .argParser(parseTimeOption)
        .conflicts("backup"),
    )
    .addOption(
      new Option("--latest", "drop the backup or the time of an unfinished promotion").conflicts(["backup", "time"]),
    )
    .addOption(
      new Option(
        "--expiries <mode>",
        "keep expiries as they are (the default), shift them by the time since the moment, or drop them",
      ).choices(EXPIRY_MODES),
    )
    .option(
      "--accept-loss",
      "open the table even if it cannot advance for 15 s, a follower lags, or its slots stay at different moments",
    )
    .option("--dry-run", "check the moment, and print the plan and the standby's problems, without promoting it")
    .option("-y, --yes", "do not ask for confirmation at a terminal")
    .option("--cluster <name>", finder.nameHelp)
    .addHelpText("after", HELP);
  finder.addOptions(command, "managers").action(async (table: string, flags: PromoteFlags) => {
    const { runPromote } = await import("./run-promote.ts");
    const timeMs = flags.time && resolveTime(flags.time, deps.clock.wallMs());
    const promotion = dropAbsent({ backup: flags.backup, timeMs, acceptsLoss: flags.acceptLoss });
    const cluster = await finder.find(flags.cluster, command);
    const hasMoment = (flags.backup ?? flags.time ?? flags.latest) !== undefined;
    const options = {
      table,
      promotion,
      hasMoment,
      expiries: flags.expiries,
      isConfirmed: flags.yes ?? false,
      isDryRun: flags.dryRun,
    };
    const { isComplete } = await runPromote(cluster, options, deps);
    if (!isComplete) deps.setExitCode(SHORTFALL_CODE);
  });
}
