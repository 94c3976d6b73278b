/** Defines `ReportPart`, one file in the .tar.gz that `pika report` writes. */

import { stringify } from "yaml";
import type { Clock } from "../../../node/base/clock.ts";
import { OperatingError } from "../../../node/base/errors.ts";
import { HttpClient } from "../../../node/base/network/http-client.ts";
import { redactData } from "./redaction.ts";

export interface ReportPart {
  /** The file's path inside the report archive. */
  readonly path: string;
  /** Returns the file's redacted text, or undefined if there is nothing to report. If it throws, the report records the error. */
  read(signal: AbortSignal): Promise<string | undefined>;
}

const METRICS_MS = 15_000;

/** A report part with redacted data, as JSON or YAML depending on the file extension. */
export function dataPart(path: string, read: (signal: AbortSignal) => Promise<unknown>): ReportPart {
  return {
    path,
    read: async (signal) => {
      const data = redactData(await read(signal));
      if (data === undefined) return undefined;
      return path.endsWith(".json") ? `${JSON.stringify(data, null, 2)}\n` : stringify(data, { lineWidth: 0 });
    },
  };
}

/** Fetches /metrics from a process. `address` is the `host:port` of its HTTP server. */
export async function readMetrics(address: string, clock: Clock, signal: AbortSignal): Promise<string> {
  const http = new HttpClient(clock);
  try {
    const reply = await http.send({ method: "GET", url: `http://${address}/metrics`, timeoutMs: METRICS_MS, signal });
    if (reply.status !== 200) throw new OperatingError("HttpFailed", `GET /metrics answered HTTP ${reply.status}`);
    return reply.body.toString("utf8");
  } finally {
    http.close();
  }
}
