/**
 * `pika completion`: prints a completion script for a shell. The script runs `pika __complete` to get the candidates, so it never
 * goes out of date.
 */

import { Argument, type Command } from "commander";
import type { Output } from "../output.ts";
import { addVerb } from "../verb-groups.ts";

/** The first argument of a completion request. It is not registered as a command, so help does not list it. */
export const COMPLETE = "__complete";

type Script = (program: string, name: string) => string;

/** The completion script for bash. bash splits `--role=node` into `--role`, `=` and `node`, so the script drops the `=`. */
const bash: Script = (program, name) => `${name}() {
  local line word words=()
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD}"; do
    [[ $word == = ]] || words+=("$word")
  done
  [[ \${COMP_WORDS[COMP_CWORD]} == = ]] && words+=("")
  COMPREPLY=()
  while IFS= read -r line; do
    case $line in
      :0) ;;
      :*) compopt +o default 2>/dev/null ;;
      *) COMPREPLY+=("\${line%%$'\\t'*}") ;;
    esac
  done < <("\${COMP_WORDS[0]}" ${COMPLETE} "\${words[@]}" 2>/dev/null)
  return 0
}
complete -o default -F ${name} ${program}`;

const zsh: Script = (program, name) => `#compdef ${program}
${name}() {
  local line
  local -a lines found
  lines=("\${(@f)$("\${words[1]}" ${COMPLETE} "\${(@)words[2,CURRENT]}" 2>/dev/null)}")
  compset -P '--*='
  if [[ \${lines[-1]} == :0 ]]; then
    _files
    return
  fi
  for line in "\${(@)lines[1,-2]}"; do
    found+=("\${\${line//:/\\\\:}/$'\\t'/:}")
  done
  _describe ${program} found
}
compdef ${name} ${program}`;

const fish: Script = (program, name) => `function ${name}
  set -l words (commandline -opc)
  set -l typed (commandline -ct)
  set -l flag (string match -r -- '^--[^=]+=' "$typed")
  set -l lines ($words[1] ${COMPLETE} $words[2..] "$typed" 2>/dev/null)
  if test "$lines[-1]" = :0
    __fish_complete_path "$typed"
  else
    for line in (string match -v -- ':*' $lines)
      printf '%s%s\\n' "$flag" $line
    end
  end
end
complete -c ${program} -f -a '(${name})'`;

const kubectl: Script = (program) => `#!/bin/sh\nexec ${program} ${COMPLETE} "$@"`;

const HELP = `
bash: source <(pika completion bash)      zsh: source <(pika completion zsh)      fish: pika completion fish | source`;

const PLUGIN_HELP = `
kubectl's own completion covers the plugin if kubectl_complete-pika is on the PATH. The shell "kubectl" prints that program.
The scripts for bash, zsh and fish complete kubectl-pika.`;

export function addCompletion(program: Command, deps: { readonly output: Output }): void {
  const isPlugin = program.name() !== "pika";
  const name = program.name().replace(" ", "-");
  const scripts: Readonly<Record<string, Script>> = { bash, zsh, fish, ...(isPlugin && { kubectl }) };
  addVerb(program, "completion", "other")
    .description("print the completion script for a shell")
    .addArgument(new Argument("<shell>", Object.keys(scripts).join(", ")).choices(Object.keys(scripts)))
    .addHelpText("after", isPlugin ? PLUGIN_HELP : HELP)
    .action((shell: string) => deps.output.line(scripts[shell]?.(name, `_${name.replace("-", "_")}`)));
}
