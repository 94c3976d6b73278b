/** The texts of ACL denials, as Redis 7.0 and 7.4 word them. Clients match these texts. */

import type { Argv } from "../../base/argv.ts";
import { noPermissionText } from "../../resp/error-texts.ts";
import type { Denial } from "./permit.ts";

/** The longest name of a key or channel in ACL LOG and ACL DRYRUN. */
const MAX_OBJECT_BYTES = 512;

export interface DeniedCommand {
  readonly denial: Denial;
  readonly login: string;
  /** The command's full name. */
  readonly name: string;
  readonly argv: Argv;
}

const IN_SCRIPT = {
  command: "can't run this command or subcommand",
  key: "can't access at least one of the keys mentioned in the command arguments",
  channel: "can't publish to the channel mentioned in the command",
};
const AT_EXEC = {
  command: "no permission to execute the command or subcommand",
  key: "no permission to touch the specified keys",
  channel: "no permission to access one of the channels used as arguments",
};

/** Returns the error for a client's command. */
export function denialText(denied: DeniedCommand, isRedis74: boolean): string {
  const { denial, name } = denied;
  if (denial.reason === "option") return `ERR ${optionText(denial.option, name)}`;
  if (isRedis74) return `NOPERM ${textOf74(denied)}`;
  if (denial.reason === "command") return noPermissionText(name);
  return `NOPERM this user has no permissions to access one of the ${denial.reason}s used as arguments`;
}

/** Returns the error for a command that a script calls. */
export function scriptDenialText(denied: DeniedCommand, isRedis74: boolean): string {
  const { denial, name } = denied;
  if (denial.reason === "option") return `ERR ${optionText(denial.option, name)}`;
  if (isRedis74) return `ERR ACL failure in script: ${textOf74(denied)}`;
  return `ERR The user executing the script ${IN_SCRIPT[denial.reason]}`;
}

/** Returns the error that EXEC gives for a queued command that is no longer allowed. */
export function execDenialText({ denial, name }: DeniedCommand): string {
  if (denial.reason === "option") return `ERR ${optionText(denial.option, name)}`;
  return `NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This command is no longer allowed for the following reason: ${AT_EXEC[denial.reason]}`;
}

/** Returns the reply of ACL DRYRUN, as a latin1 string. */
export function dryRunText(denied: DeniedCommand, isRedis74: boolean): string {
  const { denial, login, name } = denied;
  if (denial.reason === "option") return optionText(denial.option, name);
  const verb = denial.reason === "command" ? "run" : "access";
  return `${isRedis74 ? `User ${login}` : "This user"} has no permissions to ${verb} the '${objectOf(denied)}' ${denial.reason}`;
}

/** Returns the name of the denied command, key or channel, as a latin1 string. */
export function objectOf({ denial, name, argv }: DeniedCommand): string {
  return "position" in denial ? argv.view(denial.position).toString("latin1", 0, MAX_OBJECT_BYTES) : name;
}

function textOf74({ denial, login, name }: DeniedCommand): string {
  if (denial.reason === "command") return `User ${login} has no permissions to run the '${name}' command`;
  return `No permissions to access a ${denial.reason}`;
}

function optionText(option: string, name: string): string {
  const command = name.replace(/_ro$/, "").toUpperCase();
  return `${option} option of ${command} denied due to insufficient ACL permissions.`;
}
