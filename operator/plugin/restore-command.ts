/** The command line of `kubectl pika restore`. With a URL as its target, the command runs as `pika restore` instead. */

import type { Command } from "commander";
import { parseId } from "../cli/backup/archive-flags.ts";
import { addRestoreOptions, checkRestoreFlags, parseRoom } from "../cli/backup/restore-verb.ts";
import { addVerb } from "../cli/verb-groups.ts";
import type { KubernetesFinder } from "./kubernetes-finder.ts";
import type { RestoreDeps, RestoreFlags } from "./restore-table.ts";

const HELP = `
It runs pika restore in a Job, with the cluster's archive, credentials and TLS settings. Ctrl-C stops the Job.
With --match or --database, the table stays open. Otherwise it must have no keys, and is closed to clients meanwhile.
Exit codes: 0 the keys are restored, 1 a failure that may pass, 2 a failure that needs another command or archive,
3 with --match or --database: the table has refused some keys, and has all others.`;

export function addRestoreInJob(
  program: Command,
  finder: KubernetesFinder,
  deps: RestoreDeps & { readonly setExitCode: (code: number) => void },
): void {
  const command: Command = addVerb(program, "restore", "data")
    .description("restore some keys of a live table, or all of an empty one, as of a time or a backup")
    .argument("<table>", "the table to restore into")
    .option("--table <name>", "name of the table in the archive (default: the same name)");
  addRestoreOptions(command)
    .option("--cluster-id <id>", "id of the archived cluster, if the archive has several", parseId)
    .option("--user <name>", "log in as this user of the table's spec.users")
    .option("--cert-secret <name>", "Secret with tls.crt and tls.key, for a cluster that requires client certificates")
    .option(
      "--scratch-size <size>",
      "use a temporary volume of this size, such as 20Gi, and not an emptyDir",
      parseRoom,
    )
    .option("--memory <size>", "memory request and limit of the pod (default: a request of 512Mi)", parseRoom)
    .addHelpText("after", HELP);
  finder.addOptions(command).action(async (table: string, flags: RestoreFlags) => {
    // The error does not echo the argument, which may be a URL with a password.
    if (!/^[\w.-]+$/.test(table))
      command.error("error: expected a table, such as orders; --database chooses a database, and a URL needs no -n");
    checkRestoreFlags(command, flags);
    if (flags.replace && flags.match === undefined && flags.database === undefined)
      command.error("error: --replace needs --match or --database; --match '*' selects every key");
    // Note the time first. The lookup may wait for a login, and "10m ago" must not move meanwhile.
    const startedMs = deps.clock.wallMs();
    const cluster = await finder.find(undefined, command);
    const { restoreTable } = await import("./restore-table.ts");
    deps.setExitCode(await restoreTable(cluster, { table, flags, startedMs }, deps));
  });
}
