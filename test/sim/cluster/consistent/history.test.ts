import { expect, test } from "vitest";
import { AppendHistory } from "./history.ts";

/** Checks a history against the final values in `last`. Returns the name of the first check that fails, or undefined. */
function verdictOn(play: (history: AppendHistory) => void, last: Record<string, string>): string | undefined {
  const failures: string[] = [];
  const history = new AppendHistory((reason) => failures.push(reason));
  play(history);
  history.judge(new Map(Object.entries(last)));
  return failures[0]?.split(":")[0];
}

function acknowledged(history: AppendHistory): void {
  history.acknowledge(history.beginWrite(["a"]), [3]);
}

function unanswered(history: AppendHistory): void {
  history.beginWrite(["a"]);
}

function reading(value: string): (history: AppendHistory) => void {
  return (history) => history.endRead(history.beginRead(["a"]), [value]);
}

function refused(history: AppendHistory): void {
  history.beginWrite(["a"]).outcome = "refused";
}

function transaction(history: AppendHistory): void {
  history.beginWrite(["a", "b"]);
}

function pipeline(history: AppendHistory): void {
  const first = history.beginWrite(["a"]);
  for (const write of [first, history.beginWrite(["b"], first)]) write.executedBy = "n0 1";
}

test.each([
  [undefined, [acknowledged, reading("<0>"), unanswered], { a: "<0>" }],
  [undefined, [unanswered, reading(""), unanswered], { a: "<1><0>" }],
  [undefined, [pipeline], { a: "<0>", b: "" }],
  ["lost write", [acknowledged], { a: "" }],
  ["stale read", [acknowledged, reading("")], { a: "<0>" }],
  ["stale read", [unanswered, reading("<0>"), reading("")], { a: "<0>" }],
  ["vanished read", [unanswered, reading("<0>")], { a: "" }],
  ["vanished read", [unanswered, unanswered, reading("<0>"), reading("<1>")], { a: "<0>" }],
  ["moved write", [acknowledged, unanswered], { a: "<1><0>" }],
  ["doubled write", [unanswered], { a: "<0><0>" }],
  ["refused write", [refused], { a: "<0>" }],
  ["half a transaction", [transaction], { a: "<0>", b: "" }],
  ["broken pipeline", [pipeline], { a: "", b: "<1>" }],
])(
  "the linearizability checker finds the expected violation, if any, in sample history %#: %s",
  (verdict, steps, last) => {
    const play = (history: AppendHistory) => {
      for (const step of steps) step(history);
    };
    expect(verdictOn(play, last)).toBe(verdict);
  },
);
