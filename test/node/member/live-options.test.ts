import { expect, test } from "vitest";
import { readOptions } from "../../../node/base/options.ts";
import { LiveOptions } from "../../../node/member/live-options.ts";
import type { Topology } from "../../../node/meta/topology/topology.ts";
import { nodeOptions } from "../../../node/options/node-options.ts";

function setUp(flags: Readonly<Record<string, string>> = {}) {
  const started = readOptions(nodeOptions, [
    { describe: (name) => name, values: { managers: "http://127.0.0.1:1", ...flags } },
  ]);
  const changed = new Set<() => void>();
  const sets: string[] = [];
  const warnings: string[] = [];
  let topology: Topology | undefined;
  const note = (fields: object, message: string) => void warnings.push(`${JSON.stringify(fields)} ${message}`);
  const log = { debug() {}, info() {}, warn: note, error: note, child: () => log };
  const options = new LiveOptions(started, {
    source: {
      current: () => topology,
      onChange: (listener: () => void) => {
        changed.add(listener);
        return () => changed.delete(listener);
      },
    } as never,
    set: (changes) => {
      for (const [name, value] of changes) sets.push(`${name} ${value}`);
      return changes.some(([, value]) => value === "13") ? "ERR unlucky" : undefined;
    },
    log,
  });
  const declare = (nodeConfig: Readonly<Record<string, string>>) => {
    topology = { nodeConfig } as Topology;
    for (const listener of changed) listener();
  };
  const taken = () => sets.splice(0);
  return { options, declare, taken, warnings, listeners: changed };
}

test("each declared live option sets its CONFIG parameter, and reverts to the startup value when it is removed", async () => {
  const { options, declare, taken } = setUp({ slowlogMicros: "77" });
  await options.start();
  expect(taken()).toEqual([]);
  declare({
    fsync: "always",
    followerLogBytes: "1Gi",
    copyLogBytes: "4Gi",
    segmentBytes: "8Mi",
    diskWatermarkBytes: "1k",
    dataCheckSeconds: "3600",
    maxClients: "5",
    idleSeconds: "60",
    tcpKeepalive: "30",
    handOverCache: "cold",
    slowlogMicros: "-1",
    busyReplyMs: "100",
    scriptLimitMs: "200",
    metricsTables: "7",
    logLevel: "warn",
    tlsMode: "required",
  });
  const live = Object.values(nodeOptions).filter((option) => "isLive" in option && option.isLive);
  const all = taken();
  expect(all).toHaveLength(live.length);
  expect(all.toSorted()).toEqual([
    "appendfsync always",
    "busy-reply-threshold 100",
    "copy-log-bytes 4294967296",
    "data-check-seconds 3600",
    "disk-watermark-bytes 1000",
    "follower-log-bytes 1073741824",
    "hand-over-cache cold",
    "loglevel warning",
    "maxclients 5",
    "metrics-tables 7",
    "script-time-limit 200",
    "segment-bytes 8388608",
    "slowlog-log-slower-than -1",
    "tcp-keepalive 30",
    "timeout 60",
    "tls-mode required",
  ]);
  declare({ maxClients: "5", fsync: "always" });
  expect(taken().toSorted()).toEqual([
    "busy-reply-threshold 5000",
    "copy-log-bytes 8589934592",
    "data-check-seconds 604800",
    "disk-watermark-bytes 0",
    "follower-log-bytes 2147483648",
    "hand-over-cache warm",
    "loglevel notice",
    "metrics-tables 100",
    "script-time-limit 30000",
    "segment-bytes 67108864",
    "slowlog-log-slower-than 77",
    "tcp-keepalive 300",
    "timeout 0",
    "tls-mode disabled",
  ]);
});

test("an option is applied only when its declared value changes, so a manual CONFIG SET lasts until then", async () => {
  const { options, declare, taken, listeners } = setUp();
  declare({ maxClients: "5" });
  await options.start();
  expect(taken()).toEqual(["maxclients 5"]);
  declare({ maxClients: "5" });
  declare({ maxClients: "5", idleSeconds: "0" });
  expect(taken()).toEqual([]);
  declare({ maxClients: "6" });
  expect(taken()).toEqual(["maxclients 6"]);
  await options.stop();
  expect(listeners.size).toBe(0);
});

test("an unknown, restart-only, invalid or refused option logs a warning and changes nothing", async () => {
  const { options, declare, taken, warnings } = setUp();
  await options.start();
  declare({ maxClients: "7" });
  declare({ maxClients: "many", cacheBytes: "64Mi", fromTomorrow: "1" });
  expect(taken()).toEqual(["maxclients 7"]);
  expect(warnings.join("\n")).toMatch(/cacheBytes.*\n.*fromTomorrow.*\n.*maxClients.*allowed is a whole number/);
  declare({ maxClients: "13" });
  expect(warnings.at(-1)).toContain("unlucky");
  declare({ maxClients: "13", idleSeconds: "5" });
  // The refused option is tried again at the next change, because the refusal may have been temporary.
  expect(taken()).toEqual(["maxclients 13", "maxclients 13", "timeout 5"]);
});
