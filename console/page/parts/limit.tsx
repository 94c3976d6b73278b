/** Shows how much of a limit is used, as text and as a bar. */

import type { Severity } from "../../api/views.ts";
import { formatShare, NOT_REPORTED } from "../core/format.ts";
import { Bar } from "./elements.tsx";

export function Limit(props: {
  name: string;
  used: number | null;
  /** A prefix that marks `used` as inexact. */
  mark?: string;
  limit: number | null;
  level: Severity;
  format: (value: number) => string;
  /** The text to show when `limit` is null. */
  withoutLimit: string;
}) {
  const { used, mark = "", limit, format } = props;
  const share = used === null || !limit ? null : used / limit;
  const rest = limit
    ? share === null
      ? `, limit ${format(limit)}`
      : ` of ${format(limit)} (${formatShare(share)})`
    : "";
  return (
    <div class="limit">
      <p class="ends">
        <span class="muted">{props.name}</span>
        <span>
          {used === null ? NOT_REPORTED : mark + format(used)}
          <span class="muted">{rest || (used !== null && `, ${props.withoutLimit}`)}</span>
        </span>
      </p>
      {share !== null && <Bar share={share} level={props.level} />}
    </div>
  );
}
