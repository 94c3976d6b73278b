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

/**
 * bash splits COMP_WORDS at `=` and `:` too, as in `--role=node` and `redis://host:9221`.
 * The script joins the pieces that have no space between them in COMP_LINE, and removes quotes and backslashes.
 */
const bash: Script = (program, name) => `${name}() {
  local line piece last=0 words=() rest=\${COMP_LINE:0:COMP_POINT}
  for piece in "\${COMP_WORDS[@]:0:COMP_CWORD+1}"; do
    [[ $rest == [[:space:]]* && \${#words[@]} != 0 ]] && last=$((last + 1))
    rest=\${rest#"\${rest%%[![:space:]]*}"}
    piece=\${rest:0:\${#piece}}
    rest=\${rest:\${#piece}}
    words[last]+=\${piece//[\\"\\'\\\\]/}
  done
  [[ \${words[0]} == "~/"* ]] && words[0]=$HOME\${words[0]:1}
  COMPREPLY=()
  while IFS= read -r line; do
    case $line in
      :0) ;;
      :*) compopt +o default 2>/dev/null ;;
      *) COMPREPLY+=("\${line%%$'\\t'*}") ;;
    esac
  done < <("\${words[0]}" ${COMPLETE} "\${words[@]:1}" 2>/dev/null)
  return 0
}
complete -o default -F ${name} ${program}`;

/** `compdef` exists only after `compinit`, so the script runs `compinit` if the user's .zshrc has not. */
const zsh: Script = (program, name) => `#compdef ${program}
${name}() {
  local line
  local -a lines found
  lines=("\${(@f)$("\${\${(Q)words[1]}/#\\~\\//$HOME/}" ${COMPLETE} "\${(@Q)words[2,CURRENT]}" 2>/dev/null)}")
  compset -P 1 '--*='
  if [[ \${lines[-1]} == :0 ]]; then
    _files
    return
  fi
  for line in "\${(@)lines[1,-2]}"; do
    found+=("\${\${line//:/\\\\:}/$'\\t'/:}")
  done
  _describe ${program} found
}
(( $+functions[compdef] )) || { autoload -Uz compinit && compinit -i }
compdef ${name} ${program}`;

/**
 * The function is the condition of the completion, and leaves its candidates in a variable. It fails where a path is expected.
 * fish then completes the path itself, which also works after `--file=` and with quotes, escapes and `~`.
 */
const fish: Script = (program, name) => `function ${name}
  set -l words (commandline -opc)
  set -l typed (commandline -ct)
  set -l flag (string match -r -- '^--[^=]+=' "$typed")
  set -l program (string replace -r -- '^~/' "$HOME/" $words[1])
  set -l lines ($program ${COMPLETE} $words[2..] "$typed" 2>/dev/null)
  set -g ${name}_candidates "$flag"(string match -v -- ':*' $lines)
  test "$lines[-1]" != :0
end
complete -c ${program} -n ${name} -f -a '$${name}_candidates'`;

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
