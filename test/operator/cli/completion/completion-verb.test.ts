import { execFileSync } from "node:child_process";
import { expect, test } from "vitest";
import { PIKA } from "../../../support/processes/program.ts";

test("the script from `pika completion bash` completes a flag's value", () => {
  const script = `eval "$("$0" completion bash)"; COMP_WORDS=("$0" logs --level = w); COMP_CWORD=4
    COMP_LINE="$0 logs --level=w"; COMP_POINT=\${#COMP_LINE}; _pika; echo "\${COMPREPLY[@]}"`;
  expect(execFileSync("bash", ["-c", script, PIKA], { encoding: "utf8" })).toBe("warn\n");
});
