/**
 * The parameters of CONFIG that the data plane and the log act on, live: what is not the client server's. Their limits
 * are those of the options of the same meaning.
 */

import type { LogLevel, LogSettings } from "../base/log.ts";
import type { Parameter } from "../clients/config.ts";
import type { DataPlane } from "../data-plane.ts";
import { type NodeOptions, nodeOptions } from "./node-options.ts";

type ByteOption = "followerLogBytes" | "copyLogBytes" | "segmentBytes" | "diskWatermarkBytes";
type PlaneOptions = Pick<NodeOptions, ByteOption | "fsync" | "logLevel">;

/** Redis's names of levels, and those of ours that Redis has no name for. */
const LEVELS: Readonly<Record<string, LogLevel>> = {
  debug: "debug",
  verbose: "debug",
  notice: "info",
  warning: "warn",
  error: "error",
  nothing: "silent",
};

/** What `loglevel` shows for a level of ours. */
export function redisLevelOf(level: LogLevel): string {
  const shown: Readonly<Record<LogLevel, string>> = {
    debug: "debug",
    info: "notice",
    warn: "warning",
    error: "error",
    silent: "nothing",
  };
  return shown[level];
}

/** @param log the settings that the node's logger reads. */
export function listPlaneParameters(plane: DataPlane, options: PlaneOptions, log: LogSettings): Parameter[] {
  const bytes = (name: string, option: ByteOption, apply: (value: number) => void): Parameter => {
    const { min, max } = nodeOptions[option];
    return {
      name,
      value: String(options[option]),
      kind: "memory",
      check: (value) =>
        Number(value) >= min && Number(value) <= max
          ? undefined
          : `argument must be between ${min} and ${max} inclusive`,
      apply: (value) => apply(Number(value)),
    };
  };
  const { keeper, room } = plane;
  return [
    {
      name: "appendfsync",
      value: options.fsync,
      kind: "text",
      check: (value) => (findPolicy(value) ? undefined : `argument(s) must be one of ${POLICIES.join(", ")}`),
      apply: (value) => plane.useFsync(findPolicy(value) ?? options.fsync),
    },
    {
      name: "loglevel",
      value: redisLevelOf(options.logLevel),
      kind: "text",
      check: (value) =>
        Object.hasOwn(LEVELS, value) ? undefined : `argument(s) must be one of ${Object.keys(LEVELS).join(", ")}`,
      apply: (value) => {
        log.level = LEVELS[value] ?? log.level;
      },
    },
    bytes("follower-log-bytes", "followerLogBytes", (followerBytes) => {
      keeper.limits = { ...keeper.limits, followerBytes };
    }),
    bytes("copy-log-bytes", "copyLogBytes", (copyBytes) => {
      keeper.limits = { ...keeper.limits, copyBytes };
    }),
    bytes("segment-bytes", "segmentBytes", (segmentBytes) => {
      plane.log.writer.segmentBytes = segmentBytes;
    }),
    bytes("disk-watermark-bytes", "diskWatermarkBytes", (watermarkBytes) => {
      room.watermarkBytes = watermarkBytes === 0 ? undefined : watermarkBytes;
    }),
  ];
}

const POLICIES = nodeOptions.fsync.choices;

function findPolicy(text: string): NodeOptions["fsync"] | undefined {
  return POLICIES.find((policy) => policy === text);
}
