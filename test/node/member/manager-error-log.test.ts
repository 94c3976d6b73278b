import { expect, test } from "vitest";
import { OperatingError } from "../../../node/base/errors.ts";
import { type Logger, silentLogger } from "../../../node/base/log.ts";
import { ManagerErrorLog } from "../../../node/member/manager-error-log.ts";
import { VirtualClock } from "../../support/clocks/virtual-clock.ts";

const refused = new OperatingError("HttpFailed", "GET http://m:9230/ failed", {
  cause: Object.assign(new Error("connect ECONNREFUSED"), { code: "ECONNREFUSED" }),
});
const electing = new OperatingError("NoLeader", "no manager leads at the moment");

function setUp() {
  const clock = new VirtualClock();
  const lines: string[] = [];
  const write =
    (level: string): Logger["info"] =>
    (_fields, text) =>
      lines.push(`${level} ${text}`);
  const logger = { ...silentLogger, info: write("info"), warn: write("warn") };
  const wait = { isLogged: false };
  return { clock, lines, errorLog: [0, 1].map(() => new ManagerErrorLog(clock, logger, wait)) };
}

test("at startup, unreachable managers are logged once as info, and as a warning after 15 seconds", () => {
  const { clock, lines, errorLog } = setUp();
  for (const one of errorLog) for (const error of [refused, electing, refused]) one.add(error);
  expect(lines).toEqual(["info waiting for the managers"]);
  clock.advance(15_000);
  errorLog[0]?.add(refused);
  errorLog[0]?.add(refused);
  expect(lines).toEqual(["info waiting for the managers", "warn a call to the managers failed"]);
});

test("an authentication failure, or the loss of a manager that was reachable, is logged as a warning immediately", () => {
  const { lines, errorLog } = setUp();
  errorLog[0]?.add(new OperatingError("ManagerUnproven", "http://m:9230 did not prove the cluster's secret"));
  expect(lines).toEqual(["warn a call to the managers failed"]);
  errorLog[1]?.end();
  errorLog[1]?.add(refused);
  expect(lines).toHaveLength(2);
});
